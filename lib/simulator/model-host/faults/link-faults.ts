/**
 * Fault injection for the network. Some faults are events with a start and an end, such as clogged
 * links and partitions. Others, such as message loss, are settings that apply to all links for a
 * whole round.
 */
import type { ActorAddress } from '../../../core/base/address.ts';
import type { LinkSettings } from '../../../core/network/rules.ts';
import { describeAddress } from '../../../core/protocol/describe.ts';
import type { FaultKind, Plan } from '../plan/plan.ts';
import { describeNodes, type FaultScope } from './fault-scope.ts';

/** The kinds of faults that are settings of all links rather than events. */
const linkKinds = ['loss', 'duplication', 'reordering', 'delay', 'bandwidth'] as const;
export type LinkKind = (typeof linkKinds)[number];

/** Returns true if this kind of fault is a setting of all links rather than an event. */
export function isLinkKind(kind: FaultKind): kind is LinkKind {
  return (linkKinds as readonly FaultKind[]).includes(kind);
}

/**
 * The maximum number of node pairs whose messages are held (clogged) at once. The network allows
 * 256 fault rules: two for each of these pairs, and two for each of up to 64 nodes that `swizzle`
 * clogs.
 */
const CLOG_COUNT_MAX = 32;
/**
 * The queue size of a link with limited bandwidth. It is small so that the queue sometimes
 * overflows.
 */
const QUEUE_BYTES_MAX = 4_000;

/** Returns the settings that a plan applies to all links, or `null` if it has no such faults. */
export function linkSettingsOf(plan: Plan): Partial<LinkSettings> | null {
  const has = (kind: LinkKind) => plan.faults.includes(kind);
  if (!linkKinds.some(has)) return null;
  return {
    ...(has('loss') && { loss: plan.loss }),
    ...(has('duplication') && { duplication: plan.duplication }),
    ...(has('reordering') && { reordering: plan.reordering }),
    ...(has('delay') && {
      latencyMs: plan.latencyMs,
      jitterMs: plan.jitterMs,
      jitterDistribution: 'exponential',
    }),
    ...(has('bandwidth') && {
      bandwidthBytesPerSecond: plan.bandwidth,
      queueBytesMax: QUEUE_BYTES_MAX,
    }),
  };
}

export class LinkFaults {
  private readonly scope: FaultScope;
  private clogCount = 0;

  constructor(scope: FaultScope) {
    this.scope = scope;
  }

  /** Holds all messages between two random nodes for a random time. */
  clog(): void {
    const [one, other] = this.scope.random.shuffle(this.scope.world.nodes);
    if (one === undefined || other === undefined) return;
    const durationMs = this.scope.durationMs();
    this.scope.recordFault('clog', `${describeNodes([one, other])} for ${durationMs} ms`);
    const id = `clog ${this.clogCount++ % CLOG_COUNT_MAX}`;
    this.setClogged(id, one, [other], true);
    this.scope.schedule(durationMs, () => this.setClogged(id, one, [other], false));
  }

  /**
   * Holds (clogs) the messages of half of the nodes, one node after another, and releases them in a
   * different order. FoundationDB calls this swizzle-clogging.
   */
  swizzle(): void {
    const { random, world } = this.scope;
    const half = random.shuffle(world.nodes).slice(0, Math.ceil(world.nodes.length / 2));
    if (world.nodes.length < 2) return;
    const stepMs = 1 + random.int(100);
    this.scope.recordFault('swizzle', `${describeNodes(half)}, one every ${stepMs} ms`);
    const set = (node: ActorAddress, isClogged: boolean) => {
      const others = world.nodes.filter((other) => other !== node);
      this.setClogged(`swizzle ${node}`, node, others, isClogged);
    };
    const pauseMs = half.length * stepMs + this.scope.durationMs();
    half.forEach((node, index) => {
      this.scope.schedule(index * stepMs, () => set(node, true));
    });
    random.shuffle(half).forEach((node, index) => {
      this.scope.schedule(pauseMs + index * stepMs, () => set(node, false));
    });
  }

  private setClogged(
    id: string,
    node: ActorAddress,
    others: readonly ActorAddress[],
    isClogged: boolean,
  ): void {
    for (const [direction, sources, targets] of [
      ['to', others, [node]],
      ['from', [node], others],
    ] as const) {
      const name = `${id} ${direction}`;
      const rule = { sources, targets, verdict: { type: 'hold' } } as const;
      this.scope.world.applyNetwork(
        isClogged ? { type: 'rule', id: name, rule } : { type: 'remove-rule', id: name },
      );
    }
  }

  /** Partitions the network into two halves, one node and the rest, or several random groups. */
  partition(): void {
    const { random, world } = this.scope;
    if (world.nodes.length < 2) return;
    const nodes = random.shuffle(world.nodes);
    const firstCount = random.pick([
      Math.ceil(nodes.length / 2),
      1,
      1 + random.int(nodes.length - 1),
    ]);
    const groups = [nodes.slice(0, firstCount)];
    const others = nodes.slice(firstCount);
    if (others.length >= 2 && random.chance(0.3)) groups.push(others.slice(1));
    this.scope.recordFault('partition', groups.map(describeNodes).join(' | '));
    world.applyNetwork({ type: 'partition', groups });
    this.scope.schedule(this.scope.durationMs(), () =>
      world.applyNetwork({ type: 'partition', groups: [] }),
    );
  }

  /**
   * Creates an asymmetric partition, in which messages between one node and some others are dropped
   * in only one direction.
   */
  cutOneWay(): void {
    const { random, world } = this.scope;
    const nodes = random.shuffle(world.nodes);
    const [first] = nodes;
    if (first === undefined || nodes.length < 2) return;
    const others = nodes.slice(1, 2 + random.int(nodes.length - 1));
    const isFrom = random.chance(0.5);
    const [sources, targets] = isFrom ? [[first], others] : [others, [first]];
    this.scope.recordFault(
      'one-way',
      `all messages from ${describeNodes(sources)} to ${describeNodes(targets)} are dropped`,
    );
    world.applyNetwork({ type: 'block', sources, targets });
    this.scope.schedule(this.scope.durationMs(), () =>
      world.applyNetwork({ type: 'unblock', sources, targets }),
    );
  }

  /** Partitions the network into two halves that can both still reach one bridge node. */
  cutBridge(): void {
    const { random, world } = this.scope;
    const [bridge, ...others] = random.shuffle(world.nodes);
    if (bridge === undefined || others.length < 2) return;
    const middle = others.length >> 1;
    const left = others.slice(0, middle);
    const right = others.slice(middle);
    this.scope.recordFault(
      'bridge',
      `${describeNodes(left)} | ${describeNodes(right)}, connected only through ${describeAddress(bridge)}`,
    );
    const set = (type: 'block' | 'unblock') => {
      world.applyNetwork({ type, sources: left, targets: right });
      world.applyNetwork({ type, sources: right, targets: left });
    };
    set('block');
    this.scope.schedule(this.scope.durationMs(), () => set('unblock'));
  }
}
