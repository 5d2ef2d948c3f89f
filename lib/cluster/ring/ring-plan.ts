/**
 * `cluster.plan()`: collects membership changes, such as nodes joining or leaving. As in Dynamo
 * (§4.9), the ring changes only at an administrator's explicit request.
 *
 * `ring-preview.ts` implements `plan.preview()`, and `ring-commit.ts` implements `plan.commit()`.
 * `ring-transition.ts` and `ring-progress.ts` track a committed change, and `ring-status.ts`
 * implements `cluster.ring()`.
 *
 * Invariant: all changes of a plan are proposed in one message, and take effect together.
 */

import type { Client } from '../../client/client.ts';
import type { ActorAddress } from '../../core/base/address.ts';
import { readOptions, show } from '../../core/base/check.ts';
import { inspect } from '../../core/base/console.ts';
import { rejectIfIgnored, rejectRestriction } from '../../core/base/ignored-arguments.ts';
import type { StepTiming } from '../../core/base/time.ts';
import type { ClusterConfig } from '../../core/config/cluster-config.ts';
import { findBudgetProblem } from '../../core/config/memory-minimum.ts';
import {
  checkRack,
  checkWeight,
  type NodeConfig,
  type NodeOptions,
  resolveNode,
} from '../../core/config/node-options.ts';
import { clusterQuorums, currentQuorums } from '../../core/config/replication.ts';
import {
  resolveRack,
  smallestZone,
  zoneChangeProblems,
  zoneNamed,
} from '../../core/config/zones.ts';
import { isRingletError, RingletError } from '../../core/errors.ts';
import { CHANGE_COUNT_MAX } from '../../core/ring/membership.ts';
import type { Ring, RingMember } from '../../core/ring/ring.ts';
import {
  addressIn,
  applyChanges,
  changeMembers,
  changeProblem,
  membersAfter,
  type RingChange,
  ringAfter,
} from '../../core/ring/ring-change.ts';
import { unknownNodeError, zoneForNodeError } from '../node-names.ts';
import {
  type CommitQueue,
  type PlanHost,
  type PlannedChange,
  prepareNodes,
  proposeChanges,
} from './ring-commit.ts';
import type { ObstacleScope } from './ring-obstacles.ts';
import { previewOf, type RingPreview } from './ring-preview.ts';
import { nodeNames } from './ring-status.ts';
import { RingTransition } from './ring-transition.ts';

/** The cluster components that a {@link RingPlan} needs. For internal use. */
export interface RingPlanScope extends ObstacleScope {
  /** The commit queue that all plans of the cluster share. */
  readonly queue: Pick<CommitQueue, 'run'>;
  readonly host: PlanHost;
  readonly config: Pick<
    ClusterConfig,
    | 'replication'
    | 'quorums'
    | 'requestTimeoutMs'
    | 'zoneLatencyMs'
    | 'limits'
    | 'memory'
    | 'threads'
  >;
  readonly client: Pick<Client, 'changeRing' | 'repair'>;
  readonly time: StepTiming;
  /** Returns the statistics of all threads. */
  readonly stats: () => Promise<readonly { readonly nodes: readonly unknown[] }[]>;
}

/** Options for a node that joins the cluster. They are the same as `NodeOptions`, without `id`. */
export type JoinOptions = Omit<NodeOptions, 'id'>;

/**
 * One step of a plan. Given the members that result from the earlier steps, it returns a change
 * request, or a message that explains why the step is impossible.
 *
 * @param free The unused addresses for joining nodes.
 * @param disks The disk of each node, as returned by `RingHost.disksWith`.
 */
type Step = (
  members: readonly RingMember[],
  free: ActorAddress[],
  disks: ReadonlyMap<string, string> | null,
) => PlannedChange | string;

/** The change requests of a plan, and the ring before and after them. */
interface ResolvedPlan {
  readonly requests: readonly PlannedChange[];
  readonly problems: readonly string[];
  readonly before: Ring;
  readonly after: Ring;
}

/**
 * A set of membership changes, such as adding or removing nodes, that are applied together. Create
 * one with `cluster.plan()`. Nothing changes until you call {@link commit}.
 *
 * @example
 * const change = await cluster.plan().join('f').leave('b').commit();
 * await change.done;
 */
export class RingPlan {
  private readonly scope: RingPlanScope;
  private readonly steps: Step[] = [];
  private readonly joining: NodeConfig[] = [];
  private isCommitted = false;

  /** For internal use. Get a plan from `cluster.plan()`. */
  constructor(scope: RingPlanScope) {
    this.scope = scope;
  }

  /**
   * Adds a node to the cluster. The node starts with an empty store and receives its share of the
   * partitions. In a cluster with zones, it joins the zone with the fewest nodes unless you set
   * `rack` to the name of another zone, or to `zone:NAME` for a new one.
   *
   * If an earlier commit started the node but failed before any member learned of it, you can add
   * the same node again.
   *
   * @throws {RingletError} RINGLET_NODE_ID if the id is invalid or already in use,
   * RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN
   * @example cluster.plan().join('f', { weight: 2 });
   */
  join(id: string, options: JoinOptions = {}): this {
    const given = readOptions('join option', options, { weight: true, rack: true, folder: true });
    const node = resolveNode({ ...given, id });
    const isJoining = this.joining.some((other) => other.id === id);
    if (this.ids.includes(id) && (isJoining || !this.isUnknownToMembers(id))) {
      throw new RingletError(
        'RINGLET_NODE_ID',
        `join(): the node id ${show(id)} is already in use`,
        { advice: 'Choose a different id for the new node.' },
      );
    }
    if (node.folder !== undefined && this.scope.host.disksWith === undefined) {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        'join(): `folder` cannot be used here, because simulated nodes have no files',
        { advice: 'Omit `folder`.' },
      );
    }
    if (node.folder !== undefined && this.scope.config.zoneLatencyMs > 0) {
      throw new RingletError(
        'RINGLET_OPTION_INVALID',
        'join(): `folder` cannot be used with `zoneLatencyMs`, because disks would replace the zones',
        { advice: 'Omit `folder`.' },
      );
    }
    this.joining.push(node);
    return this.add((members, free, disks) => {
      const known = this.scope.host.nodes.find((other) => other.id === id);
      if (known !== undefined && !this.isUnknownToMembers(id)) {
        const isMember = members.some((member) => member.id === id);
        return isMember ? `node ${id} is already a member` : `node ${id} has not finished leaving`;
      }
      const address = known?.address ?? free.shift()!;
      const rack =
        disks?.get(id) ??
        (given.rack === undefined ? smallestZone(members) : this.rackNamed(node.rack, members));
      return { type: 'join', member: { id, weight: node.weight, rack, address } };
    });
  }

  /** Returns true for a running node that is not a member and has no known join request. */
  private isUnknownToMembers(id: string): boolean {
    const { nodes, membership } = this.scope.host;
    const address = nodes.find((node) => node.id === id)?.address;
    const { ring, changes, history } = membership;
    return (
      address !== undefined &&
      !ring.members.some((member) => member.address === address) &&
      ![...changes, ...history].some(({ request }) => addressIn(request) === address)
    );
  }

  /**
   * Decommissions a node gracefully. The node hands all of its data to the other nodes, and then
   * its files are deleted. Here and in `remove`, `setWeight` and `setRack`, `id` can also name a zone.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   * @example cluster.plan().leave('b');
   */
  leave(id: string): this;
  leave(id: string, ...extra: unknown[]): this {
    rejectIfIgnored('leave', extra, 'Call leave() once for each node.');
    return this.addFor(id, ({ address }) => ({ type: 'leave', address }));
  }

  /**
   * Replaces a node with a new one, by combining {@link leave} and {@link join}. Unless `options`
   * override them, the new node inherits the weight and rack of the old one, and therefore its
   * disk.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN, and the same errors as {@link join}.
   * @example cluster.plan().replace('b', 'f');
   */
  replace(old: string, id: string, options: JoinOptions = {}): this {
    const zone = zoneNamed(old, this.ids, this.members);
    if (zone !== null) throw zoneForNodeError('replace()', old, zone);
    this.checkKnown(old);
    const { ring, changes } = this.scope.host.membership;
    const members = [...membersAfter(ring.members, changes), ...ring.members];
    const { weight = 1, rack } = members.find((known) => known.id === old) ?? {};
    const inherited = {
      ...(options?.weight === undefined && weight > 0 && { weight }),
      ...(options?.rack === undefined && !options?.folder && { rack }),
    };
    return this.join(id, { ...options, ...inherited }).leave(old);
  }

  /**
   * Removes a node permanently, without copying any data from it. The other nodes rebuild its
   * replicas from their own. Its files are renamed, not deleted. If the node still works,
   * {@link leave} is safer.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   * @example cluster.plan().remove('b');
   */
  remove(id: string): this;
  remove(id: string, ...extra: unknown[]): this {
    rejectIfIgnored(
      'remove',
      extra,
      'Call remove() once for each node, and use preview() for a dry run.',
    );
    // Unlike other changes, a removal also applies to the nodes of a zone that are leaving.
    for (const member of zoneNamed(id, this.ids, this.members) ?? [id]) {
      this.addFor(member, ({ address }) => ({ type: 'remove', address }));
    }
    return this;
  }

  /**
   * Changes a node's weight, which determines its share of the partitions.
   *
   * @param weight The new weight. See `weight` in `NodeOptions`.
   * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_OPTION_INVALID
   */
  setWeight(id: string, weight: number): this {
    checkWeight(weight);
    return this.addFor(id, ({ address, rack }) => ({ type: 'adjust', address, weight, rack }));
  }

  /**
   * Moves a node to another rack. This is not allowed in a cluster with several data directories,
   * where a node's rack is its disk. In a cluster with zones, the rack must be a zone, unless the plan
   * takes all nodes out of their zones.
   *
   * @param rack The new rack. See `rack` in `NodeOptions`.
   * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_OPTION_INVALID
   */
  setRack(id: string, rack: string | null): this {
    checkRack(rack);
    if (this.scope.host.disksWith?.(this.joining)) {
      const problem =
        "setRack(): the cluster has several data directories, so a node's rack is its disk and cannot be changed";
      throw new RingletError('RINGLET_OPTION_INVALID', problem, {
        advice: 'To move a node to another disk, use replace() with the `folder` option.',
      });
    }
    return this.addFor(id, ({ address, weight }, members) => ({
      type: 'adjust',
      address,
      weight,
      rack: this.rackNamed(rack, members),
    }));
  }

  private get ids(): string[] {
    return [...this.scope.host.nodes, ...this.joining].map(({ id }) => id);
  }

  /** The members after all committed changes. Those that are leaving have weight 0. */
  private get members(): readonly RingMember[] {
    const { ring, changes } = this.scope.host.membership;
    return membersAfter(ring.members, changes);
  }

  /** A zone keeps its name during a plan, even if an earlier step has taken its last node. */
  private rackNamed(name: string | null, planned: readonly RingMember[]): string | null {
    return resolveRack(name, [...planned, ...this.members]);
  }

  private checkKnown(id: string): void {
    if (!this.ids.includes(id))
      throw unknownNodeError('RINGLET_NODE_UNKNOWN', id, this.ids, this.members);
  }

  private addFor(
    id: string,
    create: (member: RingMember, members: readonly RingMember[]) => PlannedChange,
  ): this {
    // A zone does not include nodes that are leaving, because a new weight would cancel their departure.
    const zone = zoneNamed(
      id,
      this.ids,
      this.members.filter(({ weight }) => weight > 0),
    );
    if (zone !== null) {
      for (const member of zone) this.addFor(member, create);
      return this;
    }
    this.checkKnown(id);
    return this.add((members) => {
      const member = members.find((candidate) => candidate.id === id);
      return member === undefined ? `node ${id} is not a member` : create(member, members);
    });
  }

  private add(step: Step): this {
    this.steps.push(step);
    return this;
  }

  [inspect](): string {
    const { steps, isCommitted } = this;
    const count = `${steps.length} ${steps.length === 1 ? 'change' : 'changes'}`;
    return `RingPlan(${count}${isCommitted ? ', committed' : ''})`;
  }

  /**
   * Returns what the plan would do if it were committed now, without changing anything.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if the cluster cannot have more nodes,
   * RINGLET_CLOSED
   * @example const { moves, problems } = await plan.preview();
   */
  async preview(): Promise<RingPreview> {
    return this.previewOf(this.resolve());
  }

  private async previewOf({
    requests,
    problems,
    before,
    after,
  }: ResolvedPlan): Promise<RingPreview> {
    const { host, config, stats } = this.scope;
    const known = nodeNames(host);
    const joined = new Map(after.members.map(({ address, id }) => [address, id]));
    const removed = requests.flatMap((request) =>
      request.type === 'remove' ? [request.address] : [],
    );
    const { ring: settled, changes } = host.membership;
    const isGone = ({ address }: RingMember) =>
      !host.nodes.some((node) => node.address === address) ||
      changes.some(({ request }) => request.type === 'remove' && request.address === address);
    const gone = settled.members.filter(isGone).map(({ address }) => address);
    const awaited = before.members.filter(
      ({ address }) => !host.isUp(address) && !removed.includes(address),
    );
    return previewOf({
      before,
      after,
      settled,
      removed,
      gone,
      problems,
      replication: currentQuorums(clusterQuorums(config), before.members),
      nameOf: (address) => joined.get(address) ?? known(address),
      waitsFor: awaited.map(({ id }) => id),
      sizes: new Map((await stats()).flatMap(({ nodes }) => nodes.flatMap(sizeOf))),
    });
  }

  /** Leaving nodes count toward the memory budget, because they run until the change is complete. */
  private findBudgetProblem(): string | null {
    const { host, config } = this.scope;
    if (this.joining.length === 0 || config.memory.source !== 'option') return null;
    const nodeCount = new Set([...host.nodes, ...this.joining].map(({ id }) => id)).size;
    const problem = findBudgetProblem(config.limits, { nodeCount, threadCount: config.threads });
    if (problem === null) return null;
    return `${problem}, so the cluster must be reopened with a larger \`limits.memoryBytesMax\` (\`--memory-budget\`) for this join`;
  }

  /**
   * Applies the plan's steps in order to the ring that will result from the changes in progress.
   */
  private resolve(): ResolvedPlan {
    const { host } = this.scope;
    const { ring, changes } = host.membership;
    const before = ringAfter(ring, changes);
    const free = host.freeAddresses(this.joining.length);
    const disks = host.disksWith?.(this.joining) ?? null;
    const steps = [...movesToDisks(before.members, disks), ...this.steps];
    const requests: PlannedChange[] = [];
    const problems: string[] = [];
    if (steps.length > CHANGE_COUNT_MAX) {
      problems.push(`the plan has ${steps.length} changes, but the limit is ${CHANGE_COUNT_MAX}`);
    }
    const budgetProblem = this.findBudgetProblem();
    if (budgetProblem !== null) problems.push(budgetProblem);
    let { members } = before;
    for (const step of steps) {
      const request = step(members, free, disks);
      if (typeof request === 'string') {
        problems.push(request);
        continue;
      }
      const address = request.type === 'join' ? request.member.address : request.address;
      const id =
        request.type === 'join'
          ? request.member.id
          : (members.find((member) => member.address === address)?.id ?? `#${address}`);
      const problem = changeProblem(members, request);
      if (problem !== null) problems.push(`node ${id} ${problem}`);
      else members = changeMembers(members, request);
      requests.push(request);
    }
    if (disks === null) problems.push(...zoneChangeProblems(before.members, members));
    const applied = requests.map(
      (request, index): RingChange => ({
        id: index + 1,
        issuer: 0 as ActorAddress,
        issuedMs: index,
        request,
      }),
    );
    return { requests, problems, before, after: applyChanges(before, applied) };
  }

  /**
   * Commits the plan and starts rebalancing. Once this resolves, the changes are durable and will
   * be completed even if the process crashes. The `done` promise of the result resolves when they
   * have taken effect and all data has moved.
   *
   * The cluster keeps serving requests during the change. Plans that are committed concurrently are
   * applied one after another.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if {@link preview} reports problems or the plan was
   * already committed, and any error from starting a new node.
   * @throws {RingletError} RINGLET_OVERLOADED, RINGLET_UNAVAILABLE, RINGLET_CLOSED, RINGLET_TIMEOUT
   * or RINGLET_NODE_STOPPED if no member confirmed the changes. If the error is `definite`, nothing
   * was changed, and you can commit the plan again. Otherwise, check `cluster.ring()` when the nodes
   * have recovered. If the changes were not accepted, a new plan can add the same nodes.
   * @example await (await plan.commit()).done;
   */
  commit(): Promise<RingTransition>;
  async commit(...args: unknown[]): Promise<RingTransition> {
    rejectRestriction('commit', 'applies the whole plan', args);
    return this.scope.queue.run(() => this.commitNow());
  }

  private async commitNow(): Promise<RingTransition> {
    if (this.isCommitted) {
      throw refused('the plan has already been committed', 'Start a new plan with cluster.plan().');
    }
    const resolved = this.resolve();
    const { problems, moves } = await this.previewOf(resolved);
    if (problems.length > 0) {
      const advice = 'Change the plan, and check it with preview() before you commit it.';
      throw refused(`the plan is invalid: ${problems.join('; ')}`, advice);
    }
    const { host } = this.scope;
    const undo = await prepareNodes(host, resolved.requests, this.joining);
    const transition = new RingTransition({ ...this.scope, moves, ...resolved });
    this.isCommitted = true;
    try {
      await proposeChanges(host, transition, resolved.requests);
    } catch (error) {
      if (isRingletError(error) && error.definite) {
        this.isCommitted = false;
        if (!host.isClosed) await undo();
      }
      throw error;
    }
    return transition;
  }
}

/**
 * Returns the steps that set each member's rack to its actual disk. A cluster needs these steps
 * when it gets its second data directory. A restored backup needs them too, because its racks still
 * name the original disks.
 */
function movesToDisks(
  members: readonly RingMember[],
  disks: ReadonlyMap<string, string> | null,
): Step[] {
  return members.flatMap(({ id, address, weight, rack: present }): Step[] => {
    const rack = disks?.get(id) ?? present;
    if (weight === 0 || rack === present) return [];
    return [() => ({ type: 'adjust', address, weight, rack })];
  });
}

function refused(problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_RING_CHANGE', `commit(): ${problem}`, { advice });
}

/**
 * Extracts a node's record count and size from its statistics. Returns an empty array if the
 * statistics do not have them.
 */
function sizeOf(node: unknown): [ActorAddress, { count: number; bytes: number }][] {
  const { address, counters } = node as {
    address?: ActorAddress;
    counters?: { recordCount?: number; recordBytes?: number };
  };
  if (address === undefined || counters === undefined) return [];
  const { recordCount: count = 0, recordBytes: bytes = 0 } = counters;
  return [[address, { count, bytes }]];
}
