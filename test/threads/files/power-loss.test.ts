/** A store's durability guarantees hold after a power loss at any point. See `power-losses.ts`. */
import test from 'ava';
import { losePowerOften } from '../../helpers/store/power-losses.ts';

/** Each of these fixed seeds detects the removal of any single fsync from the code. */
const seeds = [1, 2, 3];

for (const durability of ['full', 'normal'] as const) {
  for (const seed of seeds) {
    test(`the guarantees of durability '${durability}' hold after a power loss (seed ${seed})`, async (t) => {
      t.is(await losePowerOften(t, seed, durability), null);
    });
  }

  test(`the guarantees of durability '${durability}' hold after a power loss in an idle period (seed 1)`, async (t) => {
    t.is(await losePowerOften(t, 1, durability, true), null);
  });

  test(`a quick close with durability '${durability}' survives a power loss (seed 1)`, async (t) => {
    t.is(await losePowerOften(t, 1, durability, false, true), null);
  });
}
