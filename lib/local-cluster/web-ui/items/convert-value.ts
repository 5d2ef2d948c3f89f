/**
 * Converts the text of a value when the user selects another format in the item editor.
 *
 * Invariant: a conversion changes nothing but the layout of JSON. A value that the new format cannot
 * represent keeps its old format.
 */

import { isJson } from '../../../core/base/json-editing.ts';
import { textOf } from '../../../core/base/json-form.ts';
import { findExceededLimit } from '../../../core/base/json-limits.ts';
import { itemOfText, textOfItem } from './dynamo-json.ts';
import type { ValueFormat, ValueText } from './item-view.ts';
import { compactJson, indentJson, isJsonDocument } from './json-layout.ts';
import { base64Of, bytesOfValue, INDENTED_LIMITS, lineBreakOf } from './value-text.ts';

/**
 * Returns the value's text in another format, or `null` if that format cannot represent it. Text that
 * is invalid in its own format is returned unchanged, because it may have been typed for the new one.
 */
export function convertValue(value: ValueText, format: ValueFormat): string | null {
  try {
    return convert(value, format);
  } catch {
    return value.text;
  }
}

function convert(value: ValueText, format: ValueFormat): string | null {
  if (format === 'hash' || value.format === 'hash') return value.text;
  const canIndent = (text: string): boolean => findExceededLimit(text, INDENTED_LIMITS) === null;
  if (format === 'dynamodb')
    return canIndent(value.text) ? JSON.stringify(itemOfText(value), null, 2) : null;
  if (value.format === 'dynamodb') {
    const plain = canIndent(value.text) ? textOfItem(itemOfText(value) as never) : null;
    return plain?.format === 'json' ? plain.text : null;
  }
  const bytes = bytesOfValue(value.format === 'json' ? asText(value.text) : value);
  if (format === 'base64') return base64Of(bytes).text;
  const text = textOf(bytes);
  if (text === null || lineBreakOf(text) === null) return null;
  return format === 'json' && isJson(text) && canIndent(text) ? indentJson(text) : text;
}

/** Unlike a save, this accepts JSON that is invalid or that JavaScript cannot represent. */
function asText(json: string): ValueText {
  return { format: 'text', text: isJsonDocument(json) && isJson(json) ? compactJson(json) : json };
}
