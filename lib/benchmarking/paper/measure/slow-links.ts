/**
 * A heavy-tailed model of network delay: links are usually fast and occasionally very slow. The
 * paper's network must have been similar, because its p99.9 latency is 20 times the mean.
 *
 * The delay of a message is a fixed minimum plus an extra delay that follows a power law, in steps
 * of 9%. The constants are calibrated so that client-driven coordination roughly matches the
 * latencies in the paper's Table 2.
 */
import type { Prng } from '../../../core/base/prng.ts';
import type { World } from '../../../simulator.ts';

/** The minimum delay of a message. */
const LINK_MS_MIN = 0.2;
/**
 * The range of the random delay that is added to a message's minimum delay. A real network would
 * retransmit a message that exceeded the upper bound.
 */
const EXTRA_MS_MIN = 0.06;
const EXTRA_MS_MAX = 200;
/** The exponent of the power law. A delay that is k times as long is k^1.2 times as rare. */
const TAIL_INDEX = 1.2;

/**
 * A message's delay is drawn by stepping through a list of ever longer delays. This is the
 * probability of stopping at each step.
 */
const STEP_PROBABILITY = 0.1;

const delays = createDelays();

function createDelays(): readonly number[] {
  const growth = (1 - STEP_PROBABILITY) ** (-1 / TAIL_INDEX);
  const count = Math.ceil(Math.log(EXTRA_MS_MAX / EXTRA_MS_MIN) / Math.log(growth));
  return Array.from({ length: count }, (_, step) => LINK_MS_MIN + EXTRA_MS_MIN * growth ** step);
}

/** Samples the delay of one message. */
export function drawDelayMs(random: Prng): number {
  const step = Math.floor(Math.log(1 - random.float()) / Math.log(1 - STEP_PROBABILITY));
  return delays[Math.min(step, delays.length - 1)]!;
}

/** Applies the delay model to all links between the nodes of a simulated cluster. */
export function slowLinks(world: World): void {
  for (const [step, delayMs] of delays.entries()) {
    const probability = step === delays.length - 1 ? 1 : STEP_PROBABILITY;
    const rule = { verdict: { type: 'delay', delayMs }, probability } as const;
    world.applyNetwork({ type: 'rule', id: `delay ${step}`, rule });
  }
}
