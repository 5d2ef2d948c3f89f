/**
 * The objects that all faults of a run share: the world, the random stream, the fault model, the
 * rounds, and a way to start nodes.
 *
 * Invariants:
 * 1. A fault that was planned in one round does nothing in the next.
 * 2. No node refuses its own store, except for two reasons: see {@link FaultScope.restart}.
 */
import type { ActorAddress } from '../../core/base/address.ts';
import type { Prng } from '../../core/base/prng.ts';
import { messageOf, RingletError } from '../../core/errors.ts';
import { describeAddress } from '../../core/protocol/describe.ts';
import type { OpenReport } from '../../core/store/opening.ts';
import type { FaultKind, Plan } from '../plan/plan.ts';
import type { NodeEvent } from '../world/observers.ts';
import type { World } from '../world/world.ts';
import type { FaultModel } from './fault-model.ts';

export interface FaultScopeOptions {
  readonly world: World;
  readonly plan: Plan;
  readonly model: FaultModel;
  readonly random: Prng;
  /** Takes a line for each fault. */
  readonly log: (line: string) => void;
  /** A node opened another node's store, or refused its own. */
  readonly onWrongOpen: (message: string) => void;
}

/** Most faults last no longer than this. */
const FAULT_MS_MAX = 2_000;

export class FaultScope {
  readonly world: World;
  readonly plan: Plan;
  readonly model: FaultModel;
  readonly random: Prng;
  readonly log: (line: string) => void;
  readonly onWrongOpen: (message: string) => void;
  /** By kind, how often a fault really happened. */
  readonly counts = new Map<FaultKind, number>();
  /** Nodes that are to stay down, and until when. */
  readonly downUntilMs = new Map<ActorAddress, number>();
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
  }

  beginRound(endMs: number): void {
    this.endMs = endMs;
  }

  endRound(): void {
    this.round++;
    this.downUntilMs.clear();
  }

  /** Calls back after a while, but not after the end of the round: by then all is healed. */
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

  /** Called while the world announces the event, so it must not call the world. */
  onNode(event: NodeEvent): void {
    if (event.type === 'refused') this.openError = event.error;
  }

  /**
   * Starts a node that is down.
   *
   * @returns how its store was found, or `null` and why it was refused
   */
  open(node: ActorAddress): { report: OpenReport | null; openError: unknown } {
    this.openError = null;
    const report = this.world.restart(node);
    return { report, openError: this.openError };
  }

  /**
   * Starts a node. It may refuse its store for two reasons: the disk is full, or it lost something
   * and there is no other node that has it.
   */
  restart(node: ActorAddress): void {
    const { world } = this;
    const { report, openError } = this.open(node);
    if (report !== null) return;
    const code = openError instanceof RingletError ? openError.code : null;
    if (code === 'RINGLET_DISK_FULL' && world.disk(node).isFull) return;
    const isLoss = code === 'RINGLET_STORE_ROLLED_BACK' || code === 'RINGLET_STORE_CORRUPT';
    if (isLoss && world.nodes.length === 1) {
      world.disk(node).wipe('mark');
      world.restart(node);
      return;
    }
    this.onWrongOpen(
      `${describeAddress(node)} failed to open its own store: ${messageOf(openError)}`,
    );
  }

  stopIfUp(node: ActorAddress, reason: string): void {
    if (this.world.isUp(node)) this.world.crash(node, reason);
  }

  /** How long a fault lasts: mostly short, sometimes long. */
  durationMs(): number {
    return 1 + this.random.int(this.random.pick([20, 200, FAULT_MS_MAX]));
  }

  pickUp(): ActorAddress | null {
    const up = this.world.nodes.filter((node) => this.world.isUp(node));
    return up.length === 0 ? null : this.random.pick(up);
  }

  /** A node whose copies may be hurt. */
  pickDegradable(): ActorAddress | null {
    const nodes = this.world.nodes.filter((node) => this.model.mayDegrade(node));
    return nodes.length === 0 ? null : this.random.pick(nodes);
  }
}

export function describeNodes(nodes: readonly ActorAddress[]): string {
  return nodes.map(describeAddress).join(' ');
}
