/** A stand-in for the loss detector, for fixtures in which every overdue message is really lost. */
import type { LossDetector } from '../../../actors/replica/loss-detector.ts';
import type { ActorAddress } from '../../../lib/core/base/address.ts';

export function instantLosses(
  isDown: (peer: ActorAddress) => boolean,
): Pick<LossDetector, 'isGone' | 'isDown' | 'detectLoss' | 'detectTimeout'> {
  return {
    isDown,
    isGone: isDown,
    detectLoss: () => true,
    detectTimeout: ({ nowMs }, _peer, sentMs, timeoutMs) => nowMs - sentMs >= timeoutMs,
  };
}
