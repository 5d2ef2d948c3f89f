/**
 * `cluster.plan()`: collects changes of the ring, such as nodes that join or leave (Dynamo §4.9: an
 * administrator's explicit request).
 *
 * `plan.preview()` shows what they would do (`ring-preview.ts`), `plan.commit()` asks for them
 * (`ring-commit.ts`), and what that returns follows them (`ring-transition.ts`,
 * `ring-progress.ts`). `cluster.ring()` shows the ring as it is (`ring-status.ts`).
 *
 * Invariant: all changes of a plan are asked for in one message, and come into force together.
 */
import type { ActorAddress } from '../../base/address.ts';
import { readOptions, show } from '../../base/check.ts';
import { inspect } from '../../base/console.ts';
import { suggestion } from '../../base/suggestion.ts';
import type { Client } from '../../client/client.ts';
import {
  type ClusterConfig,
  checkRack,
  checkWeight,
  type NodeConfig,
  type NodeOptions,
  resolveNode,
} from '../../config.ts';
import { isRingletError, RingletError } from '../../errors.ts';
import { CHANGE_COUNT_MAX } from '../../ring/membership.ts';
import type { Ring, RingMember } from '../../ring/ring.ts';
import {
  addressIn,
  applyChanges,
  changeMembers,
  changeProblem,
  type RingChange,
  ringToCome,
} from '../../ring/ring-change.ts';
import {
  askMembers,
  type CommitQueue,
  type PlanHost,
  type PlannedChange,
  prepareNodes,
} from './ring-commit.ts';
import { previewOf, type RingPreview } from './ring-preview.ts';
import { nodeNames } from './ring-status.ts';
import { RingTransition } from './ring-transition.ts';

/** The parts of a cluster that a plan uses. */
export interface RingPlanScope {
  /** Shared by all plans of the cluster. */
  readonly queue: CommitQueue;
  readonly host: PlanHost;
  readonly config: Pick<ClusterConfig, 'replication' | 'requestTimeoutMs'>;
  readonly client: Pick<Client, 'changeRing'>;
  /** Statistics of all threads. */
  readonly stats: () => Promise<readonly { readonly nodes: readonly unknown[] }[]>;
}

/** Options of a node that joins, as in `NodeOptions`. */
export type JoinOptions = Omit<NodeOptions, 'id'>;

/**
 * Makes a request from the members that there will be after the steps before it, or returns why
 * that is impossible.
 *
 * @param free Addresses for nodes that join.
 * @param disks See `RingHost.disksWith`.
 */
type Step = (
  members: readonly RingMember[],
  free: ActorAddress[],
  disks: ReadonlyMap<string, string> | null,
) => PlannedChange | string;

/** The requests of a plan, and the ring with and without them. */
interface ResolvedPlan {
  readonly requests: readonly PlannedChange[];
  readonly problems: readonly string[];
  readonly before: Ring;
  readonly after: Ring;
}

/**
 * A plan to change the ring. `cluster.plan()` begins one; nothing happens before {@link commit}.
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

  constructor(scope: RingPlanScope) {
    this.scope = scope;
  }

  /**
   * Adds a node. It starts on an empty store and gets its share of the partitions.
   *
   * A node that an earlier plan has started, but that no member has heard of because nobody
   * answered, can be added again.
   *
   * @throws {RingletError} RINGLET_NODE_ID also if a node has that id, RINGLET_OPTION_INVALID,
   * RINGLET_OPTION_UNKNOWN
   * @example cluster.plan().join('f', { weight: 2 });
   */
  join(id: string, options: JoinOptions = {}): this {
    const given = readOptions('join option', options, { weight: true, rack: true, folder: true });
    const node = resolveNode({ ...given, id });
    const isJoining = this.joining.some((other) => other.id === id);
    if (this.ids.includes(id) && (isJoining || !this.isUnknownToMembers(id))) {
      throw new RingletError('RINGLET_NODE_ID', `node id ${show(id)} is taken`);
    }
    if (node.folder !== undefined && this.scope.host.disksWith === undefined) {
      throw new RingletError('RINGLET_OPTION_INVALID', 'folder: simulated nodes have no files');
    }
    this.joining.push(node);
    return this.add((members, free, disks) => {
      const known = this.scope.host.nodes.find((other) => other.id === id);
      if (known !== undefined && !this.isUnknownToMembers(id)) {
        const isMember = members.some((member) => member.id === id);
        return isMember ? `${id} is a member already` : `${id} has not left yet`;
      }
      const address = known?.address ?? free.shift()!;
      const rack = disks?.get(id) ?? node.rack;
      return { type: 'join', member: { id, weight: node.weight, rack, address } };
    });
  }

  /**
   * True for a node that runs but is no member, if no member is known to have been asked to let it
   * in.
   */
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
   * Lets a node leave: it gives all that it has to the others, and then its files are deleted.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   * @example cluster.plan().leave('b');
   */
  leave(id: string): this {
    return this.addFor(id, ({ address }) => ({ type: 'leave', address }));
  }

  /**
   * Does {@link leave} and {@link join} at once. The new node gets the weight and rack of the old
   * one, and so its disk, unless `options` say otherwise.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN; as {@link join}
   * @example cluster.plan().replace('b', 'f');
   */
  replace(old: string, id: string, options: JoinOptions = {}): this {
    this.checkKnown(old);
    const member = this.scope.host.membership.ring.members.find((known) => known.id === old);
    const { weight = 1, rack = null } = member ?? {};
    const inherited = { ...(weight > 0 && { weight }), ...(!options?.folder && { rack }) };
    return this.join(id, { ...inherited, ...options }).leave(old);
  }

  /**
   * Removes a node for good, without copying anything from it. The others restore the copies that
   * it had from their own. Its files are renamed, not deleted. For a node that still works
   * {@link leave} is safer.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   * @example cluster.plan().remove('b');
   */
  remove(id: string): this {
    return this.addFor(id, ({ address }) => ({ type: 'remove', address }));
  }

  /**
   * Changes a node's share of the partitions.
   *
   * @param weight As in `NodeOptions`.
   * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_OPTION_INVALID
   */
  setWeight(id: string, weight: number): this {
    checkWeight(weight);
    return this.addFor(id, ({ address, rack }) => ({ type: 'adjust', address, weight, rack }));
  }

  /**
   * Changes the rack of a node.
   *
   * @param rack As in `NodeOptions`.
   * @throws {RingletError} RINGLET_NODE_UNKNOWN, RINGLET_OPTION_INVALID
   */
  setRack(id: string, rack: string | null): this {
    checkRack(rack);
    if (this.scope.host.disksWith?.(this.joining)) {
      const problem = 'rack: with several folders it is the disk of a node; `replace` moves one';
      throw new RingletError('RINGLET_OPTION_INVALID', problem);
    }
    return this.addFor(id, ({ address, weight }) => ({ type: 'adjust', address, weight, rack }));
  }

  private get ids(): string[] {
    return [...this.scope.host.nodes, ...this.joining].map(({ id }) => id);
  }

  private checkKnown(id: string): void {
    if (this.ids.includes(id)) return;
    const hint = suggestion(id, this.ids);
    throw new RingletError('RINGLET_NODE_UNKNOWN', `there is no node ${show(id)}${hint}`);
  }

  private addFor(id: string, create: (member: RingMember) => PlannedChange): this {
    this.checkKnown(id);
    return this.add((members) => {
      const member = members.find((candidate) => candidate.id === id);
      return member === undefined ? `${id} is not a member` : create(member);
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
   * Tells what the plan would do now, and changes nothing.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if there can be no more nodes, RINGLET_CLOSED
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
      replication: config.replication,
      nameOf: (address) => joined.get(address) ?? known(address),
      waitsFor: awaited.map(({ id }) => id),
      sizes: new Map((await stats()).flatMap(({ nodes }) => nodes.flatMap(sizeOf))),
    });
  }

  /** Applies the steps one after the other, to the ring that the changes under way lead to. */
  private resolve(): ResolvedPlan {
    const { host } = this.scope;
    const { ring, changes } = host.membership;
    const before = ringToCome(ring, changes);
    const free = host.freeAddresses(this.joining.length);
    const disks = host.disksWith?.(this.joining) ?? null;
    const steps = [...movesToDisks(before.members, disks), ...this.steps];
    const requests: PlannedChange[] = [];
    const problems: string[] = [];
    if (steps.length > CHANGE_COUNT_MAX) {
      problems.push(`${steps.length} changes are too many at once, at most ${CHANGE_COUNT_MAX}`);
    }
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
      if (problem !== null) problems.push(`${id} ${problem}`);
      else members = changeMembers(members, request);
      requests.push(request);
    }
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
   * Asks the members for the changes. When this resolves the changes are certain to be made, even
   * if the process dies right then. `done` of the result resolves when they are in force and all
   * data has moved.
   *
   * Requests go on meanwhile. Plans that are committed at the same time follow each other.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if {@link preview} has problems, or the plan was
   * committed before; what the start of a new node throws; RINGLET_OVERLOADED, RINGLET_UNAVAILABLE,
   * RINGLET_CLOSED: nothing changes, and the plan can be extended and committed again.
   * RINGLET_TIMEOUT, RINGLET_NODE_STOPPED: the changes may have been asked for, `cluster.ring()`
   * tells. If they were not, another plan can add the same nodes.
   * @example await (await plan.commit()).done;
   */
  commit(): Promise<RingTransition> {
    return this.scope.queue.run(() => this.commitNow());
  }

  private async commitNow(): Promise<RingTransition> {
    if (this.isCommitted) throw refused('the plan was committed already');
    const resolved = this.resolve();
    const { problems, moves } = await this.previewOf(resolved);
    if (problems.length > 0) throw refused(problems.join('; '));
    const { host, client, config } = this.scope;
    const undo = await prepareNodes(host, resolved.requests, this.joining);
    const transition = new RingTransition({ host, client, config, moves, ...resolved });
    this.isCommitted = true;
    try {
      await askMembers(host, transition, resolved.requests);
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
 * When a cluster gets a second folder, the nodes of the first one get its disk as their rack. In a backup
 * they still have the disks of the original.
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

function refused(problem: string): RingletError {
  return new RingletError('RINGLET_RING_CHANGE', `plan: ${problem}`);
}

/** The records that a node holds, by its statistics; an empty list if these are of another kind. */
function sizeOf(node: unknown): [ActorAddress, { count: number; bytes: number }][] {
  const { address, counters } = node as {
    address?: ActorAddress;
    counters?: { recordCount?: number; recordBytes?: number };
  };
  if (address === undefined || counters === undefined) return [];
  const { recordCount: count = 0, recordBytes: bytes = 0 } = counters;
  return [[address, { count, bytes }]];
}
