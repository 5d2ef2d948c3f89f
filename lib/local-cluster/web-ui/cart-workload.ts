/**
 * A light, steady sample workload: simulated customers read their shopping carts and sometimes add
 * a product.
 */
import { Prng } from '../../core/base/prng.ts';
import type { Timing } from '../../core/base/time.ts';
import { runOperations } from '../../faults/runner.ts';
import type { Bucket } from '../../simulator.ts';

const CUSTOMER_COUNT = 12;
const THINK_TIME_MS = 100;
const WRITE_FRACTION = 0.3;
const CART_COUNT = 200;
const PRODUCT_COUNT_MAX = 5;
const products = ['tea', 'coffee', 'sugar', 'bread', 'butter', 'salt', 'milk', 'plums'] as const;

interface WorkloadOptions {
  readonly clock: Timing;
  cartsOf(customer: number): Bucket<string[]>;
  isStopped(): boolean;
  /** Runs a request, and returns `null` if it fails. */
  tryRequest<T>(request: () => Promise<T>): Promise<T | null>;
}

/** Starts the customers, which run until `isStopped` returns true. */
export function startWorkload({ clock, cartsOf, isStopped, tryRequest }: WorkloadOptions): void {
  const customers = Array.from({ length: CUSTOMER_COUNT }, (_, customer) => ({
    carts: cartsOf(customer),
    random: new Prng(customer),
  }));
  void runOperations({
    clock,
    clients: CUSTOMER_COUNT,
    isStopped,
    next: (customer) => customers[customer]!,
    async perform({ carts, random }) {
      await clock.sleep(random.float() * 2 * THINK_TIME_MS, true);
      const key = `cart:${random.int(CART_COUNT)}`;
      const found = await tryRequest(() => carts.get(key));
      if (found === null || !random.chance(WRITE_FRACTION)) return;
      const { siblings, context } = found;
      const cart = [...new Set([...siblings.flat(), random.pick(products)])];
      await tryRequest(() => carts.put(key, cart.slice(-PRODUCT_COUNT_MAX), { context }));
    },
  });
}
