/** Reduces the shop's results to numbers that the sides can compare. */
import { crc32 } from 'node:zlib';
import { centsOf, type Order, type Sequence, type Shop } from './shop.ts';

/** Covers the position, ID, date, total and length of each order, which is cheap enough to be timed. */
export function checksumPage(orders: readonly Order[]): number {
  let sum = 0;
  for (const order of orders) {
    const { id, at, lines } = order;
    for (let index = 0; index < id.length; index++) sum = (31 * sum + id.charCodeAt(index)) >>> 0;
    sum = (31 * sum + at.getTime() + centsOf(order) + lines.length) >>> 0;
  }
  return sum;
}

/** Covers every field of every order, every stock level, and the number of emails. */
export async function checksumContents(shop: Shop): Promise<object> {
  return {
    orders: await checksumItems(shop.orders()),
    stock: await checksumItems(shop.stock()),
    emails: await shop.countEmails(),
  };
}

async function checksumItems(items: Sequence<unknown>): Promise<object> {
  const result = { count: 0, checksum: 0 };
  for await (const item of items) {
    result.count += 1;
    result.checksum += crc32(JSON.stringify(item));
  }
  return result;
}
