/**
 * The Redis keyspace, which executes commands on the cluster's maps. A command is a function from a
 * snapshot of its keys to a reply.
 *
 * - `read` fetches each key independently, and `readAtomically` fetches all keys as of one moment.
 * - `write` changes one key. Concurrent writes to that key are batched into one transaction (group
 *   commit).
 * - `change` modifies several keys in one atomic map transaction, and restarts if a command needs
 *   more items.
 */

import { isDeepStrictEqual } from 'node:util';
import { hostTime, setImmediate } from '../../../workers/system/host-time.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { Prng } from '../../core/base/prng.ts';
import { type ReadOptions, withExpiry } from '../../index.ts';
import { MemoryBudget } from '../memory-budget.ts';
import { Databases, type KeyBounds, type MapSource } from './databases.ts';
import { StaleParts, updateBackReferences } from './hash-fields.ts';
import { HashSweep } from './hash-sweep.ts';
import { MissingItems, Snapshot, type Values } from './items.ts';
import { keyIn } from './key-names.ts';
import { PubSub } from './pub-sub.ts';
import { type Reply, ReplyError } from './reply.ts';
import { decodeValue, encodeValue, expiresMsOf, type StoredValue } from './stored-value.ts';
import { type Caller, internalCaller, withReplyReservation } from './task.ts';

export type { MapSource } from './databases.ts';

/** The maximum number of keys that one command reads or writes concurrently. */
const PARALLEL_COUNT = 128;

/** The maximum number of items in an atomic batch. Larger map transactions have a lower size limit. */
const TRANSACTION_ITEM_COUNT_MAX = 256;

/** The memory reserved for a scan, which buffers a page from every partition. */
const LISTING_BYTES = 8 * 1024 * 1024;

/**
 * Thrown if a transaction needs more items than the cluster allows, or more memory than the budget
 * has.
 */
export class TooManyItems extends ReplyError {}

export interface KeyWrite {
  /** Runs the command on a snapshot. It may be called again, so it must have no side effects. */
  readonly decide: (snapshot: Snapshot) => Reply;
  /** The value of a blind write, or `null` if the command must read the key first. */
  readonly value: StoredValue | null;
}

interface JoinedWrite {
  readonly decide: KeyWrite['decide'];
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A batch of writes to one key (group commit). The batch waits in the map's queue as a single
 * request, and its writes then run in order in one transaction.
 */
interface WriteGroup {
  readonly writes: JoinedWrite[];
  /** True once the batch has run, so no further write may join it. */
  isDecided: boolean;
}

/**
 * The marker for a blind write in flight, which went directly to the map. No other write can join
 * it.
 */
const DIRECT_WRITE: WriteGroup = { writes: [], isDecided: true };

type VersionOf = Snapshot['versionOf'];

export interface ReplicaChoice {
  readonly copy: ReadOptions['copy'];
  /** Called if the read deliberately used the most outdated replica, and returned a stale value. */
  onStale(): void;
}

export const linearizableRead: ReplicaChoice = { copy: undefined, onStale() {} };

interface KeyspaceOptions {
  /** Chooses the replica for each read-only command. By default, reads are linearizable. */
  readonly chooseReplica?: (names: readonly string[]) => ReplicaChoice;
  /** The memory budget to which reads are charged. */
  readonly memory?: MemoryBudget;
  /** The pub/sub registry that receives the messages of committed transactions. */
  readonly pubSub?: PubSub;
}

export class Keyspace {
  /**
   * The generator for commands such as `RANDOMKEY`. Its seed is fixed, so tests are reproducible.
   */
  readonly random = new Prng(1);
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  private readonly cluster: MapSource;
  /** The garbage collector for the stored fields of large hashes that no key refers to. */
  readonly sweep: HashSweep;
  private readonly databases: Databases;
  private readonly chooseReplica: (names: readonly string[]) => ReplicaChoice;
  private readonly memory: MemoryBudget;
  private readonly pubSub: PubSub;
  /** The latest batch of writes for each key that has writes in flight. */
  private readonly writing = new Map<string, WriteGroup>();

  /** @param name The name of the map that holds database 0. */
  constructor(cluster: MapSource, name: string, options: KeyspaceOptions = {}) {
    const { keyBytesMax, valueBytesMax } = cluster.config.limits;
    this.cluster = cluster;
    this.databases = new Databases(cluster, name);
    this.sweep = new HashSweep(this, this.databases);
    this.keyBytesMax = keyBytesMax;
    this.valueBytesMax = valueBytesMax;
    this.chooseReplica = options.chooseReplica ?? (() => linearizableRead);
    this.pubSub = options.pubSub ?? new PubSub();
    this.memory = options.memory ?? new MemoryBudget(Number.POSITIVE_INFINITY, valueBytesMax);
  }

  /**
   * Reads each key independently, and runs a command on the values.
   * @param names The item names of the keys (see `key-names.ts`).
   * @param choice The replica to read.
   */
  async read<T>(
    names: readonly string[],
    decide: (snapshot: Snapshot) => T,
    caller: Caller = internalCaller,
    { copy, onStale }: ReplicaChoice = this.chooseReplica(names),
  ): Promise<T> {
    const values = new Map<string, StoredValue | undefined>();
    const options = copy === undefined ? undefined : { copy };
    if (names.length === 1) values.set(names[0]!, await this.readOne(names[0]!, caller, options));
    else {
      await forEach(names, async (name) => {
        values.set(name, await this.readOne(name, caller, options));
      });
    }
    if (copy === 'oldest' && (await this.areStale(values))) onStale();
    try {
      return decide(this.snapshot(values));
    } catch (error) {
      if (!(error instanceof MissingItems)) throw error;
      return this.readMore(names, decide, error.names, values);
    }
  }

  /**
   * Runs a read-only command on keys of one database as of one moment. It falls back to {@link read}
   * if the keys exceed the limits of a transaction, or if a single replica is chosen for the read.
   * @param needsExpiry True if the command may use expiry times or the fields of a hash.
   */
  async readAtomically(
    names: readonly string[],
    decide: (snapshot: Snapshot) => Reply,
    needsExpiry: boolean,
    caller: Caller,
    choice: ReplicaChoice = this.chooseReplica(names),
  ): Promise<Reply> {
    if (choice.copy === undefined) {
      const held = withReplyReservation(decide, caller);
      try {
        caller.throwIfDisconnected();
        // Unlike a transaction, `getMany` takes no locks, but it returns only the values.
        return await (needsExpiry ? this.change(names, held) : this.readMany(names, held, caller));
      } catch (error) {
        if (!(error instanceof TooManyItems)) throw error;
      }
    }
    return this.read(names, decide, caller, choice);
  }

  /** @throws {TooManyItems} */
  private async readMany(
    names: readonly string[],
    decide: (snapshot: Snapshot) => Reply,
    caller: Caller,
  ): Promise<Reply> {
    const distinct = [...new Set(names)];
    const reservedBytes = await this.reserveItems(distinct);
    try {
      caller.throwIfDisconnected();
      const values = await this.databases.getMany(distinct);
      for (const value of values) this.memory.observeSize(value?.bytes.length ?? 0);
      return decide(this.snapshot(new Map(distinct.map((name, index) => [name, values[index]]))));
    } finally {
      this.memory.release(reservedBytes);
    }
  }

  /**
   * True if any of these values differs from the latest one. A key that cannot be reread counts as
   * current.
   */
  private async areStale(values: Values): Promise<boolean> {
    for (const [name, value] of values) {
      if (!isDeepStrictEqual(await this.readOne(name).catch(() => value), value)) return true;
    }
    return false;
  }

  /**
   * Continues a read whose command also needs the fields of a large hash, which are stored in
   * separate items (parts).
   */
  private async readMore<T>(
    names: readonly string[],
    decide: (snapshot: Snapshot) => T,
    needed: readonly string[],
    values: Map<string, StoredValue | undefined>,
  ): Promise<T> {
    const [part, ...others] = needed.filter((name) => !values.has(name));
    if (others.length > 0) return this.change(needed, decide);
    // Only one part of a large hash is missing, so it is read without a transaction. If the part is
    // consistent with the hash's key, the part was current at some time after the key was read.
    // Otherwise the code below falls back to a transaction.
    values.set(part!, await this.readOne(part!));
    try {
      return decide(this.snapshot(values));
    } catch (error) {
      if (!(error instanceof MissingItems || error instanceof StaleParts)) throw error;
      return this.change(names, decide);
    }
  }

  private async readOne(name: string, caller: Caller = internalCaller, options?: ReadOptions) {
    const reservedBytes = await this.memory.reserve(1);
    try {
      caller.throwIfDisconnected();
      const value = await this.databases.get(name, options);
      const length = value?.bytes.length ?? 0;
      this.memory.observeSize(length);
      caller.hold(length);
      return value;
    } finally {
      this.memory.release(reservedBytes);
    }
  }

  private snapshot(values: Values, ids: string[] = [], versionOf?: VersionOf): Snapshot {
    const { valueBytesMax, random, pubSub } = this;
    const settings = { nowMs: hostTime.wallMs, valueBytesMax, random, ids, pubSub };
    return new Snapshot(settings, values, versionOf);
  }

  /**
   * Writes one key. All writes that are queued for the key run in order in one transaction and are
   * stored once, which keeps hot keys fast.
   */
  async write(name: string, write: KeyWrite, caller: Caller = internalCaller): Promise<Reply> {
    const last = this.writing.get(name);
    // If a batch of writes to this key has not run yet, the write joins it.
    if (last?.isDecided === false) return joined(last, write, caller);
    // An uncontended blind write needs no transaction.
    if (last === undefined && write.value !== null) {
      this.writing.set(name, DIRECT_WRITE);
      try {
        await this.databases.set(name, write.value);
        return 'OK';
      } finally {
        if (this.writing.get(name) === DIRECT_WRITE) this.writing.delete(name);
      }
    }
    // The write starts a new batch, which later writes can join while it waits.
    const group: WriteGroup = { writes: [], isDecided: false };
    const reply = joined(group, write, caller);
    this.writing.set(name, group);
    // A map runs its callback without waiting for earlier commits, so a hot key's batch first collects more writes.
    // Only a simulated cluster has `settle`, and its virtual time cannot wait for the event loop.
    if (last === undefined || 'settle' in this.cluster) void this.writeGroup(name, group);
    else setImmediate(() => void this.writeGroup(name, group));
    return reply;
  }

  /**
   * Commits a batch of writes and settles the promise of each. The returned promise never rejects.
   */
  private async writeGroup(name: string, group: WriteGroup): Promise<void> {
    const { writes } = group;
    try {
      const decide = (snapshot: Snapshot) =>
        snapshot.all(writes.map((write) => () => write.decide(snapshot)));
      const replies = await this.change([name], decide, () => {
        group.isDecided = true;
      });
      for (const [index, { resolve }] of writes.entries()) resolve(replies[index]!);
    } catch (error) {
      const isDivisible = error instanceof TooManyItems && writes.length > 1;
      // This loop also settles the writes that join the batch while the loop is awaiting.
      for (const { decide, resolve, reject } of writes) {
        if (isDivisible) await this.change([name], decide).then(resolve, reject);
        else reject(error);
      }
    }
    group.isDecided = true;
    if (this.writing.get(name) === group) this.writing.delete(name);
  }

  /**
   * Changes several keys in one atomic, isolated transaction.
   * @param decide Runs the commands. It may be called again, so it must have no side effects.
   * @param onDecided Called once `decide` has run for the last time.
   * @throws {TooManyItems}
   */
  async change<T>(
    names: readonly string[],
    decide: (snapshot: Snapshot) => T,
    onDecided = () => {},
  ): Promise<T> {
    // A script may declare no keys, and then runs without a map transaction.
    if (names.length === 0) {
      const snapshot = this.snapshot(new Map());
      const result = decide(snapshot);
      for (const message of snapshot.messages) this.pubSub.publish(message);
      return result;
    }
    const ids: string[] = [];
    let needed: readonly string[] = [...new Set(names)];
    for (;;) {
      const reservedBytes = await this.reserveItems(needed);
      try {
        return await this.changeItems(needed, ids, decide, onDecided);
      } catch (error) {
        if (!(error instanceof MissingItems)) throw error;
        needed = [...new Set([...names, ...error.names])];
      } finally {
        this.memory.release(reservedBytes);
      }
    }
  }

  /**
   * Reserves the memory to load these items at once, and returns the number of bytes to release.
   * @throws {TooManyItems}
   */
  private reserveItems(names: readonly string[]): number | Promise<number> {
    const { memory } = this;
    if (names.length > TRANSACTION_ITEM_COUNT_MAX) {
      throw new TooManyItems(
        `ERR the command or transaction accesses more than ${TRANSACTION_ITEM_COUNT_MAX} keys and parts of large hashes. Split it into smaller ones`,
      );
    }
    const reserve = () => memory.reserve(names.length);
    const mayExceed = names.length > 1 && memory.mayExceed(names.length);
    return mayExceed ? this.checkSizes(names).then(reserve) : reserve();
  }

  /**
   * Reads the values separately to add up their sizes, before a transaction loads all of them into
   * memory at once.
   * @throws {TooManyItems} if they exceed the memory budget
   */
  private async checkSizes(names: readonly string[]): Promise<void> {
    const { bytesMax } = this.memory;
    let bytes = 0;
    await forEach(names, async (name) => {
      if (bytes > bytesMax) return;
      bytes += (await this.readOne(name))?.bytes.length ?? 0;
    });
    if (bytes > bytesMax) {
      throw new TooManyItems(
        `ERR the command or transaction reads more than ${bytesMax} bytes. Split it into smaller ones`,
      );
    }
  }

  /** @throws {MissingItems} */
  private async changeItems<T>(
    names: readonly string[],
    ids: string[],
    decide: (snapshot: Snapshot) => T,
    onDecided: () => void,
  ): Promise<T> {
    let result!: T;
    let dropped!: readonly string[];
    let snapshot!: Snapshot;
    const items = names.map((name) => this.databases.itemOf(name));
    await this.cluster.transaction(
      items,
      (encoded: readonly (Uint8Array | undefined)[], entries) => {
        const values = new Map<string, StoredValue | undefined>();
        for (const [index, name] of names.entries()) {
          const bytes = encoded[index];
          this.memory.observeSize(bytes?.length ?? 0);
          const value = bytes && decodeValue(bytes, entries[index]!.expiresMs);
          values.set(name, value);
        }
        snapshot = this.snapshot(values, ids, (name) => entries[names.indexOf(name)]!.version);
        result = decide(snapshot);
        dropped = updateBackReferences(snapshot);
        onDecided();
        return names.map((name, index) => {
          if (!snapshot.changed.has(name)) return encoded[index];
          const value = snapshot.changed.get(name);
          return value && withExpiry(encodeValue(value), { expiresMs: expiresMsOf(value) });
        });
      },
      { withEntries: true },
    );
    this.sweep.drop(dropped);
    for (const message of snapshot.messages) this.pubSub.publish(message);
    return result;
  }

  /** Returns how many replicas, not counting the first, have the latest writes of these keys. */
  async replicaCount(names: readonly string[]): Promise<number> {
    const { config, nodeIds } = this.cluster;
    const replicationFactor = Math.min(config.replication.n, nodeIds.length);
    const hasAll = async (name: string) => {
      const options = [undefined, { copy: 'oldest' }] as const;
      const found = await Promise.all(
        options.map((option) => this.databases.versionOf(name, option)),
      );
      return found[0] === found[1];
    };
    const isAllUp = nodeIds.every((id) => this.cluster.node(id).isUp);
    const isEverywhere = isAllUp && (await Promise.all(names.map(hasAll))).every(Boolean);
    // An acknowledged write is on at least a majority of the replicas.
    return isEverywhere ? replicationFactor - 1 : Math.floor(replicationFactor / 2);
  }

  /** Lists the keys of a database. The listing stops if the caller disconnects. */
  keys(database: number, bounds: KeyBounds, caller?: Caller): AsyncGenerator<Buffer> {
    return this.list(this.databases.keys(database, bounds), caller);
  }

  async *entries(
    database: number,
    bounds: KeyBounds,
    caller?: Caller,
  ): AsyncGenerator<[Buffer, StoredValue]> {
    const entries = this.databases.entries(database, bounds);
    for await (const [name, value] of this.list(entries, caller)) yield [keyIn(name), value];
  }

  async count(database: number): Promise<number> {
    const reservedBytes = await this.memory.reserve(1, LISTING_BYTES);
    try {
      return await this.databases.count(database);
    } finally {
      this.memory.release(reservedBytes);
    }
  }

  databasesInUse(copy?: ReadOptions['copy']): Promise<readonly number[]> {
    return this.databases.inUse(copy);
  }

  /** Lists the item names and values of all databases. */
  async *all(caller?: Caller): AsyncGenerator<[string, StoredValue]> {
    for (const part of [0, undefined]) yield* this.list(this.databases.entries(part), caller);
  }

  private async *list<T>(
    items: AsyncIterable<T>,
    caller: Caller = internalCaller,
  ): AsyncGenerator<T> {
    const reservedBytes = await this.memory.reserve(1, LISTING_BYTES);
    try {
      caller.throwIfDisconnected();
      for await (const item of items) {
        caller.throwIfDisconnected();
        yield item;
      }
    } finally {
      this.memory.release(reservedBytes);
    }
  }

  /**
   * Deletes all keys of one database, or of all databases. Keys that are written concurrently may
   * survive.
   */
  async clear(database?: number): Promise<void> {
    await this.databases.clear(database);
    await this.sweep.sweep();
  }
}

/**
 * Calls a function for each item in order, with limited concurrency. After an error, it waits for
 * the calls in flight and then throws.
 */
export async function forEach<T>(
  items: readonly T[],
  call: (item: T, index: number) => Promise<void>,
): Promise<void> {
  const errors: unknown[] = [];
  await inParallel(items, PARALLEL_COUNT, async (item, index) => {
    if (errors.length > 0) return;
    await call(item, index).catch((error) => errors.push(error));
  });
  if (errors.length > 0) throw errors[0];
}

function joined(group: WriteGroup, write: KeyWrite, caller: Caller): Promise<Reply> {
  const decide = withReplyReservation(write.decide, caller);
  return new Promise((resolve, reject) => group.writes.push({ decide, resolve, reject }));
}
