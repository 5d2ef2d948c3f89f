/**
 * The events that a world emits to its observers, and a function that combines several observers.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import type { VerdictEvent } from '../../../core/network/observers.ts';
import type { OpenReport } from '../../../core/store/opening.ts';
import type { CommittedPut } from '../../shared/disk/disk-file.ts';
import type { ObservedEnvelope } from './simulated-router.ts';

/**
 * Reports that a simulated node `started`, `stopped`, or could not start because its store failed
 * to open (`refused`).
 */
export type NodeEvent =
  | { readonly type: 'started'; readonly node: ActorAddress; readonly report: OpenReport }
  /** `isFailure` is true if the node's message handler or its store threw an error. */
  | {
      readonly type: 'stopped';
      readonly node: ActorAddress;
      readonly reason: string;
      readonly isFailure: boolean;
    }
  | { readonly type: 'refused'; readonly node: ActorAddress; readonly error: unknown };

/**
 * For internal use. Receives events from a simulation. Its methods must not call the world, or runs
 * with and without the observer would differ.
 */
export interface WorldObserver {
  /** Called at the start of each simulation step. */
  onStep?(step: number): void;
  /** Called when the network lets a message through, before the message arrives. */
  onMessage?(envelope: ObservedEnvelope): void;
  /** Called when a link decides what happens to a message, for example to delay or drop it. */
  onVerdict?(event: VerdictEvent): void;
  /** Called when a thread starts a turn, in which it handles a batch of messages and timers. */
  onTurn?(thread: number): void;
  /**
   * Called after a node commits a batch of writes to its store, and before it sends the resulting
   * messages.
   */
  onCommitted?(node: ActorAddress, puts: readonly CommittedPut[]): void;
  /** Called when a node starts, stops or fails to start. */
  onNode?(event: NodeEvent): void;
}

/**
 * Combines several observers into one, which calls them in order while `isOpen` returns true. It
 * has only the methods that at least one of them implements, because some methods make the world do
 * extra work.
 */
export function joinObservers(
  given: readonly (WorldObserver | undefined)[],
  isOpen: () => boolean = () => true,
): WorldObserver {
  const observers = given.filter((each) => each !== undefined);
  const implementsMethod = (name: keyof WorldObserver) =>
    observers.some((each) => each[name] !== undefined);
  const notify = (call: (observer: WorldObserver) => void): void => {
    if (isOpen()) for (const observer of observers) call(observer);
  };
  return {
    ...(implementsMethod('onStep') && { onStep: (step) => notify((each) => each.onStep?.(step)) }),
    ...(implementsMethod('onMessage') && {
      onMessage: (sent) => notify((each) => each.onMessage?.(sent)),
    }),
    ...(implementsMethod('onVerdict') && {
      onVerdict: (event) => notify((each) => each.onVerdict?.(event)),
    }),
    ...(implementsMethod('onTurn') && {
      onTurn: (thread) => notify((each) => each.onTurn?.(thread)),
    }),
    ...(implementsMethod('onCommitted') && {
      onCommitted: (node, puts) => notify((each) => each.onCommitted?.(node, puts)),
    }),
    ...(implementsMethod('onNode') && {
      onNode: (event) => notify((each) => each.onNode?.(event)),
    }),
  };
}
