/**
 * Links between machines that are usually fast and sometimes very slow. Those of the paper must have been like this: its
 * slowest request in a thousand takes twenty times as long as the mean.
 *
 * A message takes a minimum time and an extra time that follows a power law, in steps of 9 %. The constants are chosen so
 * that client-driven coordination comes to about the latencies of the paper's table 2.
 */
import type { Prng } from '../../../core/base/prng.ts';
import type { World } from '../../../simulator.ts';

/** The least time that a message takes. */
const LINK_MS_MIN = 0.2;
/** The range of the extra time. A message that is later would have been sent again. */
const EXTRA_MS_MIN = 0.06;
const EXTRA_MS_MAX = 200;
/** The exponent of the power law: messages that are k times as late are k^1.2 times as rare. */
const TAIL_INDEX = 1.2;

/** The share of messages that get the delay of a step, among those that get no shorter delay. */
const STEP_SHARE = 0.1;

const delays = createDelays();

function createDelays(): readonly number[] {
  const growth = (1 - STEP_SHARE) ** (-1 / TAIL_INDEX);
  const count = Math.ceil(Math.log(EXTRA_MS_MAX / EXTRA_MS_MIN) / Math.log(growth));
  return Array.from({ length: count }, (_, step) => LINK_MS_MIN + EXTRA_MS_MIN * growth ** step);
}

/** Draws the time that one message takes. */
export function drawDelayMs(random: Prng): number {
  const step = Math.floor(Math.log(1 - random.float()) / Math.log(1 - STEP_SHARE));
  return delays[Math.min(step, delays.length - 1)]!;
}

/** Gives such delays to all links between the nodes of a simulated world. */
export function slowLinks(world: World): void {
  for (const [step, delayMs] of delays.entries()) {
    const probability = step === delays.length - 1 ? 1 : STEP_SHARE;
    const rule = { verdict: { type: 'delay', delayMs }, probability } as const;
    world.applyNetwork({ type: 'rule', id: `delay ${step}`, rule });
  }
}
