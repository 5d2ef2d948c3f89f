/**
 * The state and helpers that all fault injectors of a run share: the world, the random number
 * generator, the fault model, the current round, and node restarts.
 *
 * Invariants:
 * 1. An action that was scheduled in one round never runs in a later round.
 * 2. A node fails to open its own store only for the two reasons listed at
 *    {@link FaultScope.restart}.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import type { Prng } from '../../../core/base/prng.ts';
import { messageOf, RingletError } from '../../../core/errors.ts';
import { describeAddress } from '../../../core/protocol/describe.ts';
import type { OpenReport } from '../../../core/store/opening.ts';
import type { FaultKind, Plan } from '../plan/plan.ts';
import type { NodeEvent } from '../world/observers.ts';
import type { World } from '../world/world.ts';
import type { FaultModel } from './fault-model.ts';

export interface FaultScopeOptions {
  readonly world: World;
  readonly plan: Plan;
  readonly model: FaultModel;
  readonly random: Prng;
  /** Receives one line of text for each injected fault. */
  readonly log: (line: string) => void;
  /** Called if a node opens another node's store or wrongly rejects its own. */
  readonly onWrongOpen: (message: string) => void;
  /**
   * True if a node stays down while the others may lack the writes that it has lost. Otherwise, every
   * loss is accepted at once. @default false
   */
  readonly checksPeers?: boolean;
  /**
   * Decides whether the fault with a number is injected. Each fault then has its own random numbers, so that
   * omitting one leaves the others as they were. @default all faults share one stream
   */
  readonly isSelected?: ((number: number) => boolean) | undefined;
}

/** The maximum duration of most faults. */
const FAULT_MS_MAX = 2_000;

export class FaultScope {
  readonly world: World;
  readonly plan: Plan;
  readonly model: FaultModel;
  random: Prng;
  readonly log: (line: string) => void;
  readonly onWrongOpen: (message: string) => void;
  /** The number of faults of each kind that were actually injected. */
  readonly counts = new Map<FaultKind, number>();
  /** For each node that is down, the virtual time at which the fault injector may restart it. */
  readonly downUntilMs = new Map<ActorAddress, number>();
  private readonly checksPeers: boolean;
  private round = 0;
  private endMs = 0;
  private openError: unknown = null;

  constructor(options: FaultScopeOptions) {
    this.world = options.world;
    this.plan = options.plan;
    this.model = options.model;
    this.random = options.random;
    this.log = options.log;
    this.onWrongOpen = options.onWrongOpen;
    this.checksPeers = options.checksPeers ?? false;
  }

  beginRound(endMs: number): void {
    this.endMs = endMs;
  }

  endRound(): void {
    this.round++;
    this.downUntilMs.clear();
  }

  /**
   * Runs `action` after a delay. The action is dropped if the current round of fault injection ends
   * first, because all faults are healed then.
   */
  schedule(delayMs: number, action: () => void): void {
    const { round } = this;
    const timeMs = this.world.nowMs + delayMs;
    if (timeMs > this.endMs) return;
    this.world.at(timeMs, () => {
      if (round === this.round) action();
    });
  }

  count(kind: FaultKind): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
  }

  recordFault(kind: FaultKind, what: string): void {
    this.count(kind);
    this.log(`nemesis: ${kind}, ${what}`);
  }

  /**
   * Records why a node failed to open its store. It runs inside an observer callback, so it must
   * not call back into the simulation.
   */
  onNode(event: NodeEvent): void {
    if (event.type === 'refused') this.openError = event.error;
  }

  /**
   * Tries to start a node that is down.
   * @returns the store's open report, or a `null` report and the error with which the store was
   * rejected
   */
  open(node: ActorAddress): { report: OpenReport | null; openError: unknown } {
    this.openError = null;
    const report = this.world.restart(node, this.checksPeers);
    return { report, openError: this.openError };
  }

  /**
   * Restarts a node. It may fail to open its store only if the disk is full, or if it has lost data
   * that its peers may not have. Any other failure is reported as a violation.
   */
  restart(node: ActorAddress): void {
    const { world } = this;
    const { report, openError } = this.open(node);
    if (report !== null) return;
    const code = openError instanceof RingletError ? openError.code : null;
    if (code === 'RINGLET_DISK_FULL' && world.disk(node).isFull) return;
    const isLoss = code === 'RINGLET_STORE_ROLLED_BACK' || code === 'RINGLET_STORE_CORRUPT';
    if (isLoss && this.checksPeers) return;
    if (isLoss && world.nodes.length === 1) {
      this.acceptLoss(node);
      return;
    }
    this.onWrongOpen(
      `${describeAddress(node)} failed to open its own store: ${messageOf(openError)}`,
    );
  }

  /** Starts a node with what is left of its store. Like `ringlet recover`, it deletes the mark to do so. */
  acceptLoss(node: ActorAddress): void {
    this.log(`nemesis: the loss of ${describeAddress(node)} is accepted`);
    this.model.recordAcceptedLoss();
    this.world.disk(node).wipe('mark');
    this.world.restart(node);
  }

  stopIfUp(node: ActorAddress, reason: string): void {
    if (this.world.isUp(node)) this.world.crash(node, reason);
  }

  /** Returns a random duration for a fault, which is usually short and occasionally long. */
  durationMs(): number {
    return 1 + this.random.int(this.random.pick([20, 200, FAULT_MS_MAX]));
  }

  pickUp(): ActorAddress | null {
    const up = this.world.nodes.filter((node) => this.world.isUp(node));
    return up.length === 0 ? null : this.random.pick(up);
  }

  /**
   * Picks a random node whose data may be destroyed without exceeding the run's limit on lost
   * replicas, or returns `null` if there is none.
   */
  pickDegradable(): ActorAddress | null {
    const nodes = this.world.nodes.filter((node) => this.model.mayDegrade(node));
    return nodes.length === 0 ? null : this.random.pick(nodes);
  }
}

export function describeNodes(nodes: readonly ActorAddress[]): string {
  return nodes.map(describeAddress).join(' ');
}
