/** Converts the text of a value when the user selects another format in the item editor. */

import { withTypesOf } from '../../../core/base/json-editing.ts';
import { textOf } from '../../../core/base/json-form.ts';
import { findExceededLimit } from '../../../core/base/json-limits.ts';
import { parsePlainJson } from '../../../core/base/json-marks.ts';
import { itemOfText, textOfItem } from './dynamo-json.ts';
import type { ValueFormat, ValueText } from './item-view.ts';
import { base64Of, bytesOfValue, INDENTED_LIMITS } from './value-text.ts';

/**
 * Returns the value's text in another format. Text that cannot be converted is returned unchanged,
 * and saving it reports the error.
 */
export function convertValue(value: ValueText, format: ValueFormat): string {
  try {
    return convert(value, format) ?? value.text;
  } catch {
    return value.text;
  }
}

function convert(value: ValueText, format: ValueFormat): string | null {
  if (format === 'hash' || value.format === 'hash') return null;
  if (
    findExceededLimit(value.text, INDENTED_LIMITS) !== null &&
    format !== 'base64' &&
    format !== 'text'
  )
    return null;
  if (format === 'dynamodb') return JSON.stringify(itemOfText(value), null, 2);
  if (value.format === 'dynamodb') return textOfItem(itemOfText(value) as never).text;
  const bytes = bytesOfValue(value);
  if (format === 'base64') return base64Of(bytes).text;
  const text = textOf(bytes);
  if (format === 'text' || text === null || findExceededLimit(text, INDENTED_LIMITS) !== null)
    return text;
  return withTypesOf([text], JSON.stringify(parsePlainJson(text), null, 2));
}
