/** Writes a value in another format, while a person changes it. */
import { textOf } from '../../core/base/json-form.ts';
import { itemOfText, textOfItem } from './dynamo-json.ts';
import type { ValueFormat, ValueText } from './item-view.ts';
import { base64Of, bytesOfValue } from './value-text.ts';

/** Returns the text as it is if it does not fit the one format or the other: saving it says why. */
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
