/**
 * The cluster as an application holds it. A {@link ClusterHost} runs its nodes: on threads, in another process, or in
 * the simulator.
 */
// For `Symbol.asyncDispose`, whatever the application's tsconfig.json has.
/// <reference lib="esnext.disposable" preserve="true" />

import type { ActorAddress } from '../base/address.ts';
import { checkWhole, readOptions } from '../base/check.ts';
import { inspect } from '../base/console.ts';
import type { Key } from '../base/key.ts';
import { Bucket, type BucketEnvironment } from '../bucket/bucket.ts';
import { BucketFormat, type Located } from '../bucket/format.ts';
import { type BucketsOptions, listNames } from '../bucket/names.ts';
import type { BucketOptions } from '../bucket/options.ts';
import type { AllBucketsEnvironment } from '../bucket/scan.ts';
import type { Client } from '../client/client.ts';
import { Session } from '../client/session.ts';
import type { ClusterConfig } from '../config.ts';
import { isRingletError, RingletError } from '../errors.ts';
import type { ItemAccess, OwnItems } from '../map/item-access.ts';
import { MapAccess } from '../map/map-access.ts';
import type { MapEnvironment } from '../map/map-environment.ts';
import { openItems } from '../map/open-items.ts';
import { PreferenceLists, preferenceList } from '../ring/ring.ts';
import type { ClusterHost, HostEvent, HostNode } from '../runtime/host.ts';
import { ClusterNetwork } from './cluster-network.ts';
import { ClusterNode, type HostThreadStats } from './cluster-node.ts';
import { ClusterEvents, fewerCopiesListener } from './events.ts';
import { type ExportOptions, exportLines } from './export.ts';
import { type ImportOptions, type ImportResult, importLines } from './import.ts';
import { NodeNames } from './node-names.ts';
import { type RepairOptions, type RepairResult, repairPartitions } from './repair.ts';
import { type ReplicaView, viewRecord } from './replica-view.ts';
import { CommitQueue } from './ring/ring-commit.ts';
import { RingPlan } from './ring/ring-plan.ts';
import { type ClusterRing, describeRing } from './ring/ring-status.ts';
import { RingTransition } from './ring/ring-transition.ts';
import type { Trace } from './trace.ts';
import { type TraceOptions, type TraceScope, Tracing } from './tracing.ts';
import { type VerifyOptions, type VerifyReport, verifyCopies } from './verification.ts';

/** The parts that buckets and maps use. The client can also repair, trace and change the ring. */
export interface ClusterEnvironment extends BucketEnvironment {
  readonly client: BucketEnvironment['client'] &
    Pick<
      Client,
      | 'put'
      | 'startScan'
      | 'startRepair'
      | 'ring'
      | 'outageCount'
      | 'repair'
      | 'changeRing'
      | 'trace'
    >;
  readonly traceScope: TraceScope;
}

/** The parts from which `Cluster.open` makes a cluster. */
interface ClusterParts<NodeStats> {
  readonly config: ClusterConfig;
  readonly host: ClusterHost<readonly HostThreadStats<NodeStats>[]>;
  readonly environment: ClusterEnvironment;
  /** The folder with the nodes' files. */
  readonly dataDir: string;
  /** Events that happened while the host opened. */
  readonly openEvents: readonly HostEvent[];
  /** The items of maps. @default opened for the environment's client */
  readonly items?: ClusterItems;
  /** Is given the items of maps, so that clients in other threads can change them. */
  readonly serveItems?: (items: OwnItems) => void;
}

export type ClusterItems = ItemAccess & Pick<OwnItems, 'close'>;

/** A running cluster of nodes. `Cluster.open` returns one. */
export class RunningCluster<NodeStats> extends MapAccess {
  /** All options, with defaults filled in. `nodes` are those with which the cluster was opened. */
  readonly config: ClusterConfig;
  /** The folder with the nodes' files. */
  readonly dataDir: string;
  /** Reports nodes that start and stop, and problems of stores and buckets. */
  readonly events = new ClusterEvents();
  /** The links between the nodes, which fail on command. */
  readonly network: ClusterNetwork;
  private readonly host: ClusterHost<readonly HostThreadStats<NodeStats>[]>;
  private readonly environment: ClusterEnvironment;
  private readonly items: ClusterItems;
  protected readonly mapEnvironment: MapEnvironment;
  private readonly names: NodeNames;
  private readonly tracing: Tracing;
  private readonly commits = new CommitQueue();
  private lastTransition: RingTransition | null = null;
  private closing: Promise<void> | null = null;

  constructor(parts: ClusterParts<NodeStats>) {
    super();
    this.config = parts.config;
    this.dataDir = parts.dataDir;
    this.host = parts.host;
    this.names = new NodeNames(() => parts.host.nodes);
    this.network = new ClusterNetwork(this.names, parts.host);
    const { client, time, traceScope: scope } = parts.environment;
    const nameOf = (node: ActorAddress) => this.names.idOf(node);
    const onFewerCopies = fewerCopiesListener(this.events, nameOf);
    this.environment = { ...parts.environment, onFewerCopies };
    if (parts.items === undefined) {
      const items = openItems(this.environment);
      parts.serveItems?.(items);
      this.items = items;
    } else this.items = parts.items;
    this.mapEnvironment = { ...this.environment, items: this.items };
    this.tracing = new Tracing({ client, host: parts.host, time, scope, nameOf });
    for (const event of parts.openEvents) this.dispatch(event);
  }

  /**
   * Opens a bucket: a name space with a codec, quorums and a resolver of its own. Buckets need no
   * creation: the same name with the same options is the same bucket.
   *
   * @param name Text of 1 to 64 bytes.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_N,
   * RINGLET_QUORUM_IMPOSSIBLE
   * @example
   * const carts = cluster.bucket('carts', { codec: json<Cart>(), resolve: mergeCarts });
   */
  bucket<T = Uint8Array>(name: string, options: BucketOptions<T> = {}): Bucket<T> {
    return new Bucket<T>(name, options, this.environment);
  }

  /**
   * Lists the names of all buckets that have a key, in the order of their characters. A bucket is
   * left out if all its keys were deleted or have expired.
   *
   * Every owner must answer, so the call fails while a node is down, unless `r` is lower.
   *
   * @throws {RingletError} as `bucket.entries`
   * @example for (const name of await cluster.buckets()) console.log(name);
   */
  buckets(options: BucketsOptions = {}): Promise<string[]> {
    return listNames('buckets', this.allBuckets, options);
  }

  /**
   * The same for maps: lists the names of those that have an item.
   *
   * @throws {RingletError} as {@link buckets}
   * @example for (const name of await cluster.maps()) console.log(name);
   */
  maps(options: BucketsOptions = {}): Promise<string[]> {
    return listNames('maps', this.allBuckets, options);
  }

  /**
   * Starts a session: a request that is given `{ session }` never falls behind what the session has
   * seen.
   *
   * For each key by itself, a session reads its own writes and never reads less than before. Its
   * writes without a context replace what it has seen. If no such answer can be had, a read fails
   * with RINGLET_SESSION_BEHIND. A write that ended as indefinite is not part of the session.
   *
   * @param token The `token` of an earlier session, to continue it. @default a session that has
   * seen nothing
   * @throws {RingletError} RINGLET_SESSION_INVALID
   * @example
   * const session = cluster.session();
   * await carts.put('cart:42', cart, { session });
   */
  session(token?: string): Session {
    return Session.from(token, this.environment);
  }

  /**
   * Compares the owners of partitions with each other now, and repairs what differs, instead of
   * waiting for anti-entropy. Partitions with an owner that cannot be reached are skipped.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_DEADLINE,
   * RINGLET_ABORTED, RINGLET_CLOSED
   * @example
   * const { isComplete } = await cluster.repair({ bucket: 'carts', onProgress: console.log });
   */
  repair(options: RepairOptions = {}): Promise<RepairResult> {
    const { client } = this.environment;
    return repairPartitions({ client, config: this.config }, options);
  }

  /**
   * Lists what the buckets and maps hold as lines of JSON without line ends, one for each key:
   * `{"bucket":"carts","key":"cart:42","json":{"items":["book"]}}`. Nothing is lost, whatever the
   * codecs.
   *
   * A value is written as `json` if its bytes are exactly what `JSON.stringify` makes of it, else
   * as `text` if they are text, else as `base64`. A key that is not text is written as `base64`
   * too. A key with siblings has `siblings`, a list of such values. Lines of maps begin with `map`,
   * and a key in a group is a list of two.
   *
   * This is no snapshot: requests go on meanwhile, as with `bucket.entries`. Every owner must
   * answer, so the export fails while a node is down, unless `r` is lower.
   *
   * @throws {RingletError} as `bucket.entries`, from the iterator
   * @example
   * for await (const line of cluster.export({ buckets: ['carts'] })) file.write(`${line}\n`);
   */
  export(options: ExportOptions = {}): AsyncGenerator<string, void, void> {
    const { client } = this.environment;
    return exportLines({ ...this.allBuckets, client, items: this.items }, options);
  }

  /**
   * Writes the lines of an {@link export}, of this cluster or another. Each key is read and then
   * replaced, siblings included, unless it already holds the same. So an import that ended early
   * can be repeated. Keys that no line names stay as they are.
   *
   * What others write to a key meanwhile stays as a sibling; in maps, and in buckets with
   * `lastWriterWins`, the later write stays.
   *
   * @param lines Text, or its UTF-8. Empty lines are skipped.
   * @throws {RingletError} RINGLET_LINE_INVALID with the number of the line, unless there is
   * `onBadLine`; as `bucket.get` and `bucket.put`
   * @example
   * const lines = readline.createInterface({ input: file });
   * const { writtenCount } = await cluster.import(lines);
   */
  import(
    lines: AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>,
    options: ImportOptions = {},
  ): Promise<ImportResult> {
    // The ring may have grown since the cluster was opened.
    const { ring } = this.host.membership;
    return importLines({ ...this.environment, ring, items: this.items }, lines, options);
  }

  private get allBuckets(): AllBucketsEnvironment {
    return { ...this.environment, memberCount: this.host.membership.ring.members.length };
  }

  /**
   * Returns a node of this cluster, to stop, start or watch it.
   *
   * @throws {RingletError} RINGLET_NODE_UNKNOWN
   * @example await cluster.node('b').kill();
   */
  node(id: string): ClusterNode<NodeStats> {
    return new ClusterNode(id, this.names.addressOf(id, 'RINGLET_NODE_UNKNOWN'), this.host);
  }

  /**
   * Ids of all nodes, in the order in which they were added, including those that are about to join
   * or to leave.
   */
  get nodeIds(): readonly string[] {
    return this.names.ids;
  }

  /**
   * Reads what each node holds of a key, in the order of {@link nodeIds}, to look into a problem. The
   * nodes do not notice: no copy is repaired.
   *
   * @param bucket A bucket of this cluster. Only its name and its codec count.
   * @throws {RingletError} as `bucket.get` for a bad key; RINGLET_CLOSED; what the codec throws
   * @example
   * for (const { node, state, siblings } of await cluster.replicas(carts, 'cart:42')) {
   *   console.log(node, state, siblings);
   * }
   */
  async replicas<T>(bucket: Bucket<T>, key: Key): Promise<ReplicaView<T>[]> {
    const { host } = this;
    if (host.isClosed) throw new RingletError('RINGLET_CLOSED', 'replicas: the cluster is closed');
    const { partition, recordKey } = this.locate(bucket, key);
    const read = async ({ address, id }: HostNode): Promise<ReplicaView<T>> => {
      const record = host.isUp(address)
        ? await host.readRecord(address, partition, recordKey).catch(ignoreStopped)
        : undefined;
      return viewRecord(id, record, bucket.codec);
    };
    return Promise.all(host.nodes.map(read));
  }

  /**
   * The ids of the nodes that keep a key, in the order of its preference list (Dynamo §4.3).
   *
   * @param n How many. @default the cluster's N
   * @throws {RingletError} as `bucket.get` for a bad key; RINGLET_OPTION_INVALID
   * @example const [first] = cluster.preferenceList(carts, 'cart:42');
   */
  preferenceList(
    bucket: { readonly name: string },
    key: Key,
    n = Math.min(this.config.replication.n, this.nodeIds.length),
  ): string[] {
    checkWhole('n', n, 1, this.nodeIds.length);
    const { partition } = this.locate(bucket, key);
    const owners = preferenceList(this.host.membership.ring, partition, n);
    return owners.map((node) => this.names.idOf(node));
  }

  private locate(bucket: { readonly name: string }, key: Key): Located {
    const { limits } = this.config;
    return new BucketFormat(bucket.name, { ring: this.host.membership.ring, limits }).locate(key);
  }

  /**
   * Describes the ring as its members know it: who shares it, which changes are pending and which
   * were made.
   *
   * @example console.log(cluster.ring().members);
   */
  ring(): ClusterRing {
    return describeRing(this.host);
  }

  /**
   * Begins a plan to change the ring while the cluster runs (Dynamo §4.9). Nothing happens before
   * its `commit()`.
   *
   * @example
   * const change = await cluster.plan().join('f').leave('b').commit();
   * await change.done;
   */
  plan(): RingPlan {
    const { host, config, environment, commits: queue } = this;
    const { client } = environment;
    return new RingPlan({ queue, host, config, client, stats: () => host.stats() });
  }

  /**
   * Returns all changes of the ring that are under way, as one change; `null` if there are none.
   * Use it to follow a change that was under way when the cluster was opened.
   *
   * @example await cluster.transition()?.done;
   */
  transition(): RingTransition | null {
    const { host, config, environment, lastTransition } = this;
    const { client } = environment;
    this.lastTransition = RingTransition.underWay({ host, client, config }, lastTransition);
    return this.lastTransition;
  }

  /**
   * Returns gauges and counters of all threads and their nodes.
   *
   * @throws {RingletError} RINGLET_CLOSED
   */
  stats(): Promise<readonly HostThreadStats<NodeStats>[]> {
    return this.host.stats();
  }

  /**
   * Compares the copies of every key by reading all that the stores of running nodes hold. Writes
   * that are under way, and hints that are not delivered yet, show as differences.
   *
   * @throws {RingletError} RINGLET_ABORTED, RINGLET_CLOSED
   * @example const { divergedCount, hintCount } = await cluster.verify();
   */
  async verify(options: VerifyOptions = {}): Promise<VerifyReport> {
    const given = readOptions('verify option', options, { signal: true, onProgress: true });
    const { host } = this;
    // In a closed cluster no node is up. No copies would be compared, and all would seem well.
    if (host.isClosed) throw new RingletError('RINGLET_CLOSED', 'verify: the cluster is closed');
    const scope = {
      host,
      nodes: host.nodes.map(({ address }) => address),
      partitionCount: this.config.partitions,
      preferenceLists: new PreferenceLists(host.membership.ring),
    };
    return verifyCopies(scope, given);
  }

  /**
   * Runs a function and records what its requests made the nodes do: who asked whom, when, and with
   * what result, down to repairs and hints.
   *
   * Requests that others make meanwhile are left out. Requests of a client in another thread cannot
   * be traced.
   *
   * @param work The function. If it throws, `result` of the trace throws the same.
   * @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_CLOSED
   * @example console.log(String(await cluster.trace(() => carts.get('cart:42'))));
   */
  trace<T>(work: () => T | Promise<T>, options: TraceOptions = {}): Promise<Trace<T>> {
    return this.tracing.trace(work, options);
  }

  /** Publishes an event of the host. Called by the public entry. */
  dispatch({ member, ...event }: HostEvent): void {
    this.events.publish({ ...event, node: this.names.idOf(member) });
  }

  /**
   * Ends requests that are under way, closes all stores properly and releases the folder. Further
   * calls wait for the same end.
   *
   * @throws {RingletError} what the closing of a store throws, after everything is released
   * @example await cluster.close(); // Or declare it with `await using`.
   */
  close(): Promise<void> {
    this.tracing.close();
    this.closing ??= this.closeHost(this.items.close());
    return this.closing;
  }

  private closeHost(first: Promise<void> | null): Promise<void> {
    return first === null ? this.host.close() : first.then(() => this.host.close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  [inspect](): string {
    const { config, nodeIds, dataDir, host } = this;
    const { n, r, w } = config.replication;
    const upCount = host.nodes.filter(({ address }) => host.isUp(address)).length;
    const state = host.isClosed ? 'closed' : `${upCount} of ${nodeIds.length} nodes up`;
    return `Cluster(${state}, N=${n} R=${r} W=${w}, ${dataDir})`;
  }
}

/** For reads of a node that may have gone down: it then counts as having nothing. */
function ignoreStopped(error: unknown): undefined {
  if (!isRingletError(error, 'RINGLET_NODE_STOPPED')) throw error;
}
