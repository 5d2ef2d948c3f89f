/**
 * Fault injection for processes and clocks: crashes, pauses, slow threads, and clocks that are
 * skewed or frozen.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import { describeAddress } from '../../../core/protocol/describe.ts';
import type { Plan } from '../plan/plan.ts';
import { damageOf } from './fault-model.ts';
import type { FaultScope } from './fault-scope.ts';

/** The probability that a `crash` fault stops its node with a clean shutdown instead. */
const SHUTDOWN_PROBABILITY = 1 / 3;
/** The maximum uptime of a node between two crashes in a crash loop. */
const BOUNCE_MS_MAX = 200;
/**
 * The maximum time that an `absence` fault keeps a node down, in periods of anti-entropy or
 * tombstone GC.
 */
const ABSENCE_PERIOD_COUNT_MAX = 8;
/** The maximum clock skew in either direction, which is one hour. */
const SKEW_MS_MAX = 3_600_000;
/** The TTL of map items in a run with {@link hasExpirySteps}. No ordinary skew reaches it. */
export const ITEM_TTL_MS = 4 * SKEW_MS_MAX;

/**
 * True if map items have a TTL, and the first node's clock steps forward or backward by more than
 * that TTL. Each write must also reach another node, whose clock prevents an early garbage
 * collection, so the ring must not shrink and no store may lose data.
 */
export function hasExpirySteps({
  scanShare = 0,
  faults,
  n,
  nodes,
  disks = 0,
  durability,
}: Plan): boolean {
  const keepsReplicas = faults.every(
    (kind) => kind !== 'leave' && damageOf(kind, durability) === 'none',
  );
  const isReplicated = Math.min(n, nodes) > 1 && disks === 0 && keepsReplicas;
  return (
    scanShare > 0 &&
    faults.some((kind) => kind === 'clock-jump' || kind === 'clock-skew') &&
    isReplicated
  );
}

export class ProcessFaults {
  private readonly scope: FaultScope;

  constructor(scope: FaultScope) {
    this.scope = scope;
  }

  /**
   * Crashes a random node. The node either stays down for a while, or restarts immediately and may
   * crash again soon.
   */
  crash(): void {
    const { scope } = this;
    const node = scope.pickUp();
    if (node === null) return;
    const bounceCount = scope.random.pick([0, 0, 1, 4]);
    scope.recordFault('crash', `${describeAddress(node)}, with ${bounceCount} immediate restarts`);
    this.bounce(node, bounceCount);
  }

  private bounce(node: ActorAddress, count: number): void {
    const { scope } = this;
    if (scope.random.chance(SHUTDOWN_PROBABILITY))
      scope.world.shutDown(node, scope.random.chance(0.5));
    else scope.world.crash(node, 'crash');
    if (count === 0) return;
    scope.restart(node);
    scope.schedule(scope.random.int(BOUNCE_MS_MAX), () => {
      if (count > 1 && scope.world.isUp(node)) this.bounce(node, count - 1);
    });
  }

  /**
   * Keeps a random node down long enough for the others to run anti-entropy and attempt tombstone
   * garbage collection several times.
   */
  keepDown(): void {
    const { scope } = this;
    const node = scope.pickUp();
    if (node === null) return;
    const { antiEntropyMs, collectMs } = scope.plan;
    const periodCount = 1 + scope.random.int(ABSENCE_PERIOD_COUNT_MAX);
    const durationMs = periodCount * Math.max(antiEntropyMs, collectMs);
    scope.recordFault('absence', `${describeAddress(node)} for ${durationMs} ms`);
    scope.world.crash(node, 'absence');
    scope.downUntilMs.set(node, scope.world.nowMs + durationMs);
  }

  killThread(): void {
    const { scope } = this;
    const { world } = scope;
    const thread = scope.random.int(world.threadCount);
    if (!world.nodesOfThread(thread).some((node) => world.isUp(node))) return;
    scope.recordFault('thread-death', `thread ${thread}`);
    world.killThread(thread, true);
  }

  pause(): void {
    const { scope } = this;
    const { world } = scope;
    const node = scope.pickUp();
    if (node === null || world.isPaused(node)) return;
    const durationMs = scope.durationMs();
    scope.recordFault('pause', `${describeAddress(node)} for ${durationMs} ms`);
    world.pause(node);
    scope.schedule(durationMs, () => {
      if (world.isPaused(node)) world.resume(node);
    });
  }

  /** Slows down a random thread, or sometimes limits the capacity of all nodes instead. */
  slowNodes(): void {
    const { scope } = this;
    const { world } = scope;
    const thread = scope.random.int(world.threadCount);
    const turnMs = 1 + scope.random.int(30);
    if (turnMs % 5 === 0) return this.limitCapacity(600 / turnMs);
    scope.recordFault('slow-node', `thread ${thread}, ${turnMs} ms per turn`);
    world.slowThread(thread, turnMs);
    scope.schedule(scope.durationMs(), () => world.slowThread(thread, 0));
  }

  private limitCapacity(opsPerSecond: number): void {
    const { scope } = this;
    scope.recordFault('slow-node', `all nodes, ${opsPerSecond} operations per second`);
    scope.world.setNodeCapacity(opsPerSecond);
    scope.schedule(scope.durationMs(), () => scope.world.setNodeCapacity(null));
  }

  shiftClock(kind: 'clock-skew' | 'clock-jump' | 'clock-freeze'): void {
    const { scope } = this;
    const { world, random } = scope;
    const node = random.pick(world.nodes);
    const reachMs = random.pick([10, 1_000, SKEW_MS_MAX]);
    const passesExpiry = node === world.nodes[0] && hasExpirySteps(scope.plan);
    const skewMs = passesExpiry
      ? random.pick([2, -2]) * ITEM_TTL_MS
      : random.int(2 * reachMs + 1) - reachMs;
    const isFrozen = kind === 'clock-freeze';
    scope.recordFault(kind, `${describeAddress(node)}, ${isFrozen ? 'frozen' : `${skewMs} ms`}`);
    world.setClock(node, isFrozen ? { isFrozen } : { skewMs });
    if (kind !== 'clock-skew') scope.schedule(scope.durationMs(), () => world.setClock(node, {}));
  }
}
