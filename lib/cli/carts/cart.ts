/**
 * Shopping carts as values. Each line has an id of its own, so adding it twice changes nothing, and concurrent versions
 * of a cart are merged by their union (Dynamo §4.4): a line that was added is never lost.
 */
import { ByteReader } from '../../core/base/bytes.ts';
import type { Codec } from '../../core/base/codec.ts';
import { string } from '../../core/base/codecs.ts';

export interface CartLine {
  /** Unique in the cart, and at least 1. */
  readonly id: number;
  readonly stockCode: string;
  /** Negative for a return. */
  readonly quantity: number;
  /** The price of one piece, in thousandths of the currency. */
  readonly priceThousandths: number;
}

/**
 * A line of JSON for each line of the cart, such as `[7,"85123A",6,2550]`, in any order. No line stands twice.
 * Text is added and merged several times faster than objects.
 */
export type Cart = string;

/** The cart that has this line alone. */
export function cartOf({ id, stockCode, quantity, priceThousandths }: CartLine): Cart {
  return `${JSON.stringify([id, stockCode, quantity, priceThousandths])}\n`;
}

/** A cart for each line of a cart, once. */
export function linesOf(cart: Cart): Set<Cart> {
  return new Set(cart.match(/[^\n]+\n/g));
}

export function idOf(line: Cart): number {
  return Number.parseInt(line.slice(1), 10);
}

export function mergeCarts(siblings: readonly Cart[]): Cart {
  return siblings.reduce((a, b) => {
    // Siblings mostly begin with the same lines. Taking those apart too would be the largest cost of a replay.
    let end = 0;
    while (end < a.length && a.charCodeAt(end) === b.charCodeAt(end)) end++;
    const start = a.lastIndexOf('\n', end - 1) + 1;
    return a.slice(0, start) + [...linesOf(a.slice(start) + b.slice(start))].join('');
  });
}

export const cartCodec: Codec<Cart> = {
  ...string,
  name: 'cart',
  // The first bytes tell the two forms apart. Only a stock code with `,"` in it could make a packed cart look like text.
  decode: (bytes) =>
    /^\[\d+,"/.test(String.fromCharCode(...bytes.subarray(0, 20)))
      ? string.decode(bytes)
      : unpack(new ByteReader(bytes)),
};

/** Reads the packed carts that earlier releases have left in data folders. */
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
