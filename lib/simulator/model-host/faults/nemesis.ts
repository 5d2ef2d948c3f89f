/**
 * The nemesis, which is Jepsen's term for the fault injector. It starts faults at random times,
 * ends them after a while, and counts those that took effect. It destroys data only where the fault
 * model allows it.
 *
 * The faults are implemented in the files `*-faults.ts` of this directory.
 * To add a kind, list it in `faultKinds` in
 * `lib/simulator/model-host/plan/plan.ts`, and the type checker shows where it must be handled.
 *
 * Invariants:
 * 1. After {@link Nemesis.heal}, no fault is active: all links, disks and clocks are healthy,
 *    and all nodes are running unless their loss must be accepted first. Lost or corrupt records are
 *    not restored.
 * 2. A node that stops for any reason is restarted after a while.
 */

import type { ActorAddress } from '../../../core/base/address.ts';
import { unreachable } from '../../../core/base/assert.ts';
import type { Prng } from '../../../core/base/prng.ts';
import type { VerdictEvent } from '../../../core/network/observers.ts';
import type { FaultKind } from '../plan/plan.ts';
import type { NodeEvent } from '../world/observers.ts';
import { DiskFaults } from './disk-faults.ts';
import { damageOf } from './fault-model.ts';
import { FaultScope, type FaultScopeOptions } from './fault-scope.ts';
import { LinkFaultCounter } from './link-fault-counter.ts';
import { isLinkKind, LinkFaults, type LinkKind, linkSettingsOf } from './link-faults.ts';
import { ProcessFaults } from './process-faults.ts';
import { isRingKind, RingFaults } from './ring-faults.ts';
import { SalvageFaults } from './salvage-faults.ts';

type EventKind = Exclude<FaultKind, LinkKind | 'salvage'>;

/**
 * The interval at which the fault injector looks for nodes to restart, in milliseconds of virtual
 * time.
 */
const SUPERVISE_MS = 40;
/** The maximum downtime of a stopped node, unless a fault specifies a longer one. */
const DOWNTIME_MS_MAX = 1_500;

export class Nemesis {
  readonly scope: FaultScope;
  private readonly kinds: readonly EventKind[];
  private readonly linkCounter: LinkFaultCounter;
  private readonly links: LinkFaults;
  private readonly processes: ProcessFaults;
  private readonly disks: DiskFaults;
  private readonly salvage: SalvageFaults;
  readonly ring: RingFaults;
  /** The nodes that were killed permanently and must not be restarted. */
  private readonly dead = new Set<ActorAddress>();

  private readonly isSelected: FaultScopeOptions['isSelected'];
  /** The source of the times and the kinds of faults. */
  private readonly schedule: Prng;
  private faultCount = 0;

  constructor(options: FaultScopeOptions) {
    this.isSelected = options.isSelected;
    this.schedule = options.isSelected ? options.random.split('schedule') : options.random;
    this.scope = new FaultScope(options);
    this.kinds = options.plan.faults.filter(
      (kind): kind is EventKind => !isLinkKind(kind) && kind !== 'salvage',
    );
    this.linkCounter = new LinkFaultCounter(options.plan, (kind) => this.scope.count(kind));
    this.links = new LinkFaults(this.scope);
    this.processes = new ProcessFaults(this.scope);
    this.disks = new DiskFaults(this.scope);
    this.salvage = new SalvageFaults(this.scope);
    this.ring = new RingFaults(this.scope);
  }

  /** The number of faults of each kind that were actually injected. */
  get counts(): ReadonlyMap<FaultKind, number> {
    return this.scope.counts;
  }

  /** Starts a round of fault injection that lasts until the virtual time `endMs`. */
  start(endMs: number): void {
    const { world, plan } = this.scope;
    this.scope.beginRound(endMs);
    const settings = linkSettingsOf(plan);
    if (settings !== null) world.applyNetwork({ type: 'set-default', settings });
    this.planNext();
    this.salvage.start();
    this.supervise();
  }

  /** Heals all faults and restarts all nodes that are down. */
  heal(): void {
    const { scope } = this;
    const { world } = scope;
    scope.endRound();
    world.heal();
    this.disks.onHealed();
    this.restartAll();
    scope.log('nemesis: all faults are healed');
  }

  /**
   * Restarts the nodes that have stopped since {@link heal}.
   * @returns `false` if there were none
   */
  restartStopped(): boolean {
    const { world } = this.scope;
    const stopped = world.nodes.filter((node) => !world.isUp(node) && !this.dead.has(node));
    for (const node of stopped) this.scope.restart(node);
    return stopped.length > 0;
  }

  /**
   * Starts the nodes that stay down after {@link heal}, because the others may lack their writes.
   * @returns `false` if there were none
   */
  acceptLosses(): boolean {
    const { world } = this.scope;
    // Nodes can also stop shortly after they are healed, without any loss.
    this.restartAll();
    const lost = world.nodes.filter((node) => !world.isUp(node));
    for (const node of lost) this.scope.acceptLoss(node);
    return lost.length > 0;
  }

  /** Restarts the stopped nodes in two passes, because one that has lost data may need the others. */
  private restartAll(): void {
    if (this.restartStopped()) this.restartStopped();
  }

  /** Stops nodes and prevents them from being restarted. */
  killPermanently(nodes: readonly ActorAddress[]): void {
    for (const node of nodes) {
      this.dead.add(node);
      this.scope.stopIfUp(node, 'dead for ever');
    }
  }

  private planNext(): void {
    const { scope, kinds } = this;
    const { faultsPerSecond } = scope.plan;
    if (kinds.length === 0 || faultsPerSecond === 0) return;
    scope.schedule((this.schedule.float() * 2_000) / faultsPerSecond, () => {
      const [kind, number] = [this.schedule.pick(kinds), ++this.faultCount];
      if (this.isSelected?.(number) === true) scope.random = this.schedule.split(`fault ${number}`);
      if (this.isSelected?.(number) !== false) this.begin(kind);
      this.planNext();
    });
  }

  /**
   * Periodically restarts the nodes whose downtime has elapsed, and advances membership changes.
   */
  private supervise(): void {
    const { scope } = this;
    const { world, random, downUntilMs } = scope;
    for (const node of world.nodes) {
      if (world.isUp(node)) continue;
      const restartMs = downUntilMs.get(node);
      if (restartMs === undefined) {
        const isShort = random.chance(0.3);
        downUntilMs.set(node, world.nowMs + (isShort ? 0 : random.int(DOWNTIME_MS_MAX)));
      } else if (restartMs <= world.nowMs) {
        downUntilMs.delete(node);
        scope.restart(node);
      }
    }
    this.ring.advance();
    scope.schedule(SUPERVISE_MS, () => this.supervise());
  }

  /**
   * Handles a node's start or stop. It runs inside an observer callback, so it must not call back
   * into the simulation.
   */
  onNode(event: NodeEvent): void {
    this.scope.onNode(event);
    this.disks.onNode(event);
  }

  onVerdict(event: VerdictEvent): void {
    this.linkCounter.onVerdict(event);
  }

  private begin(kind: EventKind): void {
    const { plan, model } = this.scope;
    const damage = damageOf(kind, plan.durability);
    if (damage === 'all copies' && !model.mayDegradeAll) return;
    if (isRingKind(kind) && this.ring.isExhausted) return;
    switch (kind) {
      case 'clog':
        return this.links.clog();
      case 'swizzle':
        return this.links.swizzle();
      case 'partition':
        return this.links.partition();
      case 'one-way':
        return this.links.cutOneWay();
      case 'bridge':
        return this.links.cutBridge();
      case 'crash':
        return this.processes.crash();
      case 'absence':
        return this.processes.keepDown();
      case 'thread-death':
        return this.processes.killThread();
      case 'pause':
        return this.processes.pause();
      case 'slow-node':
        return this.processes.slowNodes();
      case 'clock-skew':
      case 'clock-jump':
      case 'clock-freeze':
        return this.processes.shiftClock(kind);
      case 'lost-send':
      case 'io-error':
      case 'sync-error':
        return this.disks.failCommit(kind);
      case 'wipe':
      case 'rot-journal':
      case 'rot-meta':
        return this.disks.breakDisk(kind);
      case 'restore':
        return this.disks.restore();
      case 'clone':
        return this.disks.clone();
      case 'power-loss':
        return this.disks.losePower();
      case 'rot-record':
      case 'rot-hint':
        return this.disks.rotRecord(kind);
      case 'disk-full':
        return this.disks.fillDisk();
      case 'slow-disk':
        return this.disks.slowDisk();
      case 'join':
        return this.ring.join();
      case 'leave':
        return this.ring.leave();
      case 'reweigh':
        return this.ring.reweigh();
      case 'remove':
        return this.ring.remove();
      default:
        return unreachable(kind);
    }
  }
}
