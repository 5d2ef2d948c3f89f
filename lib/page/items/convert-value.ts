/** Converts the text of a value when the user selects another format in the item editor. */
import { textOf } from '../../core/base/json-form.ts';
import { itemOfText, textOfItem } from './dynamo-json.ts';
import type { ValueFormat, ValueText } from './item-view.ts';
import { base64Of, bytesOfValue } from './value-text.ts';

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
  if (format === 'dynamodb') return JSON.stringify(itemOfText(value), null, 2);
  if (value.format === 'dynamodb') return textOfItem(itemOfText(value) as never).text;
  const bytes = bytesOfValue(value);
  if (format === 'base64') return base64Of(bytes).text;
  const text = textOf(bytes);
  return format === 'text' || text === null ? text : JSON.stringify(JSON.parse(text), null, 2);
}
