/** What a store promises holds if the power fails at any moment: see `power-losses.ts`. */
import test from 'ava';
import { losePowerOften } from '../../helpers/store/power-losses.ts';

/**
 * These seeds are fixed. With each of them the test notices every single sync that is left out of
 * the code.
 */
const seeds = [1, 2, 3];

for (const durability of ['full', 'normal'] as const) {
  for (const seed of seeds) {
    test(`durability ${durability} keeps its word when the power goes, seed ${seed}`, async (t) => {
      t.is(await losePowerOften(t, seed, durability), null);
    });
  }
}
