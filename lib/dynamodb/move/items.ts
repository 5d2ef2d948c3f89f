/**
 * DynamoDB items in their wire format, and a canonical form for comparing them. Servers may differ
 * in the order of attributes and set members, and in how they format numbers.
 */

/** A typed attribute value, such as `{ S: 'text' }` or `{ N: '1' }`. */
export type AttributeValue = Readonly<Record<string, unknown>>;
export type Item = Readonly<Record<string, AttributeValue>>;

export function keyOf(item: Item, names: readonly string[]): Item {
  return Object.fromEntries(names.map((name) => [name, item[name]!]));
}

/** Returns a string that is the same for two items exactly if the items are equal. */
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

/**
 * Normalizes a number to its significant digits and an exponent. For example, both `1.50E2` and
 * `150` become `15E1`.
 */
function canonicalNumber(text: string): string {
  const [, sign, whole = '', fraction = '', power = '0'] =
    /^([+-]?)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? [];
  const digits = whole + fraction;
  let start = 0;
  while (digits[start] === '0') start++;
  // A string without digits is not a number, so it is returned unchanged.
  if (start === digits.length) return digits === '' ? text : '0';
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  const exponent = Number(power) - fraction.length + digits.length - end;
  return `${sign === '-' ? '-' : ''}${digits.slice(start, end)}E${exponent}`;
}

function canonicalBytes(base64: string): string {
  return Buffer.from(base64, 'base64').toString('base64');
}
