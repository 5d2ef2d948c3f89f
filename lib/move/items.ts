/**
 * Items as the API has them, and one spelling for equal ones. Servers may answer with attributes and sets in another
 * order, and with other spellings of a number.
 */

/** Such as `{ S: 'text' }` or `{ N: '1' }`. */
export type AttributeValue = Readonly<Record<string, unknown>>;
export type Item = Readonly<Record<string, AttributeValue>>;

export function keyOf(item: Item, names: readonly string[]): Item {
  return Object.fromEntries(names.map((name) => [name, item[name]!]));
}

/** A key as JSON, without characters that control a terminal. */
export function showKey(key: Item): string {
  const escaped = (text: string) => `\\u${text.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(key).replace(/\p{Cc}/gu, escaped);
}

/** Returns the same text for equal items, and different ones for others. */
export function canonicalText(item: Item): string {
  return JSON.stringify(canonicalItem(item));
}

function canonicalItem(item: Item): unknown[] {
  return Object.keys(item)
    .sort()
    .map((name) => [name, canonicalValue(item[name]!)]);
}

function canonicalValue(value: AttributeValue): unknown {
  const [type, content] = Object.entries(value)[0]!;
  switch (type) {
    case 'N':
      return [type, canonicalNumber(content as string)];
    case 'B':
      return [type, canonicalBytes(content as string)];
    case 'SS':
      return [type, (content as string[]).toSorted()];
    case 'NS':
      return [type, (content as string[]).map(canonicalNumber).sort()];
    case 'BS':
      return [type, (content as string[]).map(canonicalBytes).sort()];
    case 'L':
      return [type, (content as AttributeValue[]).map(canonicalValue)];
    case 'M':
      return [type, canonicalItem(content as Item)];
    default:
      return [type, content];
  }
}

/** Digits without zeros at either end, and a power of ten: `1.50E2` and `150` are both `15E1`. */
function canonicalNumber(text: string): string {
  const [, sign, whole = '', fraction = '', power = '0'] =
    /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? [];
  const digits = whole + fraction;
  let start = 0;
  while (digits[start] === '0') start++;
  // A text without digits is no number. It equals only itself.
  if (start === digits.length) return digits === '' ? text : '0';
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  const exponent = Number(power) - fraction.length + digits.length - end;
  return `${sign === '-' ? '-' : ''}${digits.slice(start, end)}E${exponent}`;
}

function canonicalBytes(base64: string): string {
  return Buffer.from(base64, 'base64').toString('base64');
}
