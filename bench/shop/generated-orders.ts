/** Generates seeded orders whose sizes and distribution resemble the "Online Retail" data set. */
import { Prng } from '../../lib/core/base/prng.ts';
import { type Order, type OrderLine, totalOf } from './shop.ts';

export const ORDER_COUNT = 25_900;

const PRODUCT_COUNT = 4070;
const ORDERS_PER_CUSTOMER = 6;
const LINE_COUNT_MAX = 1110;
const START_MS = Date.UTC(2010, 11, 1);
const DURATION_MINUTES = 373 * 24 * 60;
const WORDS = 'WHITE VINTAGE HEART LANTERN CHRISTMAS BAG CERAMIC HOLDER GARDEN BOX'.split(' ');
const OTHER_COUNTRIES = ['Germany', 'France', 'Ireland', 'Belgium', 'Spain', 'Netherlands'];
const QUANTITIES = [1, 1, 1, 2, 2, 3, 4, 6, 10, 12, 24, 48];

/** Returns the orders by date. The one in the middle has as many products as the largest invoice. */
export function generateOrders(count: number): Order[] {
  const random = new Prng(1);
  const drawSkewed = (limit: number): number => Math.floor(limit * random.float() ** 2);
  const products = Array.from({ length: PRODUCT_COUNT }, (_, index) => ({
    sku: String(20_000 + index),
    name: Array.from({ length: 4 }, () => random.pick(WORDS)).join(' '),
    price: (10 + drawSkewed(1200)) / 100,
  }));
  return Array.from({ length: count }, (_, index) => {
    const lineCount = index === count >> 1 ? LINE_COUNT_MAX : drawLineCount(random);
    const cart = new Set<Omit<OrderLine, 'quantity'>>();
    while (cart.size < lineCount) cart.add(products[drawSkewed(PRODUCT_COUNT)]!);
    const lines = [...cart].map((product) => ({ ...product, quantity: random.pick(QUANTITIES) }));
    const customer = String(12_000 + drawSkewed(count / ORDERS_PER_CUSTOMER));
    return {
      id: String(536_365 + index),
      customer: random.chance(0.86) ? customer : undefined,
      country: random.chance(0.91) ? 'United Kingdom' : random.pick(OTHER_COUNTRIES),
      at: new Date(START_MS + 60_000 * Math.floor((DURATION_MINUTES * index) / count)),
      total: totalOf(lines),
      lines,
    };
  });
}

function drawLineCount(random: Prng): number {
  if (random.chance(0.2)) return 1;
  const [minimum, meanExcess] = random.chance(0.025) ? [100, 130] : [2, 19];
  return Math.min(LINE_COUNT_MAX, minimum + Math.floor(-meanExcess * Math.log(1 - random.float())));
}
