/**
 * The value format and the resolver of shopping carts. Each line has a unique ID, so adding a line
 * is idempotent. Siblings are merged by set union (Dynamo §4.4), so an added line is never lost.
 */
import { ByteReader } from '../../../core/base/bytes.ts';
import type { Codec } from '../../../core/base/codec.ts';
import { string } from '../../../core/base/codecs.ts';

export interface CartLine {
  /** The line's ID, which is at least 1 and unique within the cart. */
  readonly id: number;
  readonly stockCode: string;
  /** The number of units, which is negative for a returned product. */
  readonly quantity: number;
  /** The unit price, in thousandths of the currency unit. */
  readonly priceThousandths: number;
}

/**
 * A cart as a string with one JSON array per cart line, such as `[7,"85123A",6,2550]`. The lines
 * are unordered and unique. Strings are several times faster to extend and merge than objects.
 */
export type Cart = string;

/** Returns a cart that contains only the given line. */
export function cartOf({ id, stockCode, quantity, priceThousandths }: CartLine): Cart {
  return `${JSON.stringify([id, stockCode, quantity, priceThousandths])}\n`;
}

/** Splits a cart into its distinct lines, each of which is itself a one-line cart. */
export function linesOf(cart: Cart): Set<Cart> {
  return new Set(cart.match(/[^\n]+\n/g));
}

export function idOf(line: Cart): number {
  return Number.parseInt(line.slice(1), 10);
}

export function mergeCarts(siblings: readonly Cart[]): Cart {
  return siblings.reduce((a, b) => {
    // Siblings usually share a long prefix. The merge skips it, because splitting it into lines
    // would dominate the CPU time of a replay.
    let end = 0;
    while (end < a.length && a.charCodeAt(end) === b.charCodeAt(end)) end++;
    const start = a.lastIndexOf('\n', end - 1) + 1;
    return a.slice(0, start) + [...linesOf(a.slice(start) + b.slice(start))].join('');
  });
}

export const cartCodec: Codec<Cart> = {
  ...string,
  name: 'cart',
  // The first bytes distinguish the text format from the older binary format. A binary cart could
  // look like text only if a stock code contained `,"`.
  decode: (bytes) =>
    /^\[\d+,"/.test(String.fromCharCode(...bytes.subarray(0, 20)))
      ? string.decode(bytes)
      : unpack(new ByteReader(bytes)),
};

/** Decodes a cart in the binary format that earlier releases wrote to data directories. */
function unpack(reader: ByteReader): Cart {
  const signed = () => {
    const zigzag = reader.varint();
    return (zigzag % 2 === 0 ? zigzag : -zigzag - 1) / 2;
  };
  let cart = '';
  for (let id = 0; !reader.isAtEnd; ) {
    id += reader.varint();
    const stockCode = string.decode(reader.blob());
    cart += cartOf({ id, stockCode, quantity: signed(), priceThousandths: signed() });
  }
  return cart;
}
