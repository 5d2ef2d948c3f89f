/** Draws the requests of the terminals in advance, so that the cost of drawing them is not measured. */
import { Prng } from '../../lib/core/base/prng.ts';
import { lastNameOf } from './population.ts';
import type { CustomerQuery, Transactions } from './store.ts';
import { DISTRICTS_PER_WAREHOUSE, districtsOf, type Size, warehouseOf } from './tables.ts';

export type Kind = keyof Transactions;

export interface Request {
  readonly kind: Kind;
  send(store: Transactions): Promise<unknown>;
}

const percentages: Record<Kind, number> = {
  newOrder: 45,
  pay: 43,
  orderStatus: 4,
  deliver: 4,
  stockLevel: 4,
};

/** Yields the same endless sequence on every side. Each 100 requests have exactly the shares of the mix. */
export function* drawRequests(size: Size): Generator<Request, never> {
  const random = new Prng(2);
  const districtCount = size.warehouses * DISTRICTS_PER_WAREHOUSE;
  let nextPaymentId = districtCount * size.customers;

  /** The bitwise OR makes the IDs with many low bits set popular. `spread` determines how many bits count. */
  function drawSkewed(count: number, spread: number): number {
    return (random.int(2 ** Math.round(Math.log2(count * spread))) | random.int(count)) % count;
  }
  function drawOtherWarehouse(districtId: number): number {
    const distance = 1 + random.int(Math.max(1, size.warehouses - 1));
    return (warehouseOf(districtId) + distance) % size.warehouses;
  }
  const drawCustomerId = (): number => drawSkewed(size.customers, 1 / 3);
  const drawQuery = (): CustomerQuery =>
    random.chance(0.6) ? lastNameOf(drawCustomerId()) : drawCustomerId();

  const draw: Record<Kind, (districtId: number) => Request['send']> = {
    newOrder(districtId) {
      const customerId = drawCustomerId();
      const lines = Array.from({ length: 5 + random.int(11) }, () => ({
        warehouseId: random.chance(0.01) ? drawOtherWarehouse(districtId) : warehouseOf(districtId),
        itemId: drawSkewed(size.items, 1 / 12),
        quantity: 1 + random.int(10),
      }));
      // An unknown item makes the transaction roll back after it has done most of its work.
      if (random.chance(0.01)) lines.at(-1)!.itemId = size.items;
      return (store) => store.newOrder({ districtId, customerId, lines });
    },
    pay(districtId) {
      const homeDistrictId = random.chance(0.15)
        ? random.pick(districtsOf(drawOtherWarehouse(districtId)))
        : districtId;
      const amount = 100 + random.int(499_901);
      const payment = { paymentId: nextPaymentId++, districtId, homeDistrictId, amount };
      const query = drawQuery();
      return (store) => store.pay(payment, query);
    },
    orderStatus(districtId) {
      const query = drawQuery();
      return (store) => store.orderStatus(districtId, query);
    },
    deliver(districtId) {
      const carrierId = random.int(10);
      const deliveredAt = random.uint32();
      return (store) => store.deliver(warehouseOf(districtId), carrierId, deliveredAt);
    },
    stockLevel(districtId) {
      const threshold = 10 + random.int(11);
      return (store) => store.stockLevel(districtId, threshold);
    },
  };
  const mix = Object.entries(percentages).flatMap(([kind, count]) =>
    Array<Kind>(count).fill(kind as Kind),
  );
  for (;;) {
    for (const kind of random.shuffle(mix))
      yield { kind, send: draw[kind](random.int(districtCount)) };
  }
}
