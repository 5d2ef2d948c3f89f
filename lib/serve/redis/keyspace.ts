/**
 * The keys of a Redis, in maps of the cluster. Each change is one step, whatever else happens to its
 * keys at the same time.
 */
import { isDeepStrictEqual } from 'node:util';
import { hostTime } from '../../../workers/system/host-time.ts';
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

/** Keys that are read or written at the same time for one command. */
const PARALLEL_COUNT = 128;

/** Items of a step: as many as a transaction of the cluster may have. */
const TRANSACTION_ITEM_COUNT_MAX = 256;

/** Memory of a listing, which holds pages of all partitions. */
const LISTING_BYTES = 8 * 1024 * 1024;

/** A step that needs more items than one can have, or more memory than there is. */
export class TooManyItems extends ReplyError {}

export interface KeyWrite {
  /** May be called again, so it does nothing but decide. */
  readonly decide: (snapshot: Snapshot) => Reply;
  /** The value that it writes whatever the key holds; `null` if it has to look first. */
  readonly value: StoredValue | null;
}

interface JoinedWrite {
  readonly decide: KeyWrite['decide'];
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

/** Writes of one key that have one place in the line of its map, and are decided together in their order. */
interface WriteGroup {
  readonly writes: JoinedWrite[];
  /** No further write may join. */
  isDecided: boolean;
}

/** Stands for a write past the groups, of any key: it went to the map at once, and none can join it. */
const DIRECT_WRITE: WriteGroup = { writes: [], isDecided: true };

type VersionOf = Snapshot['versionOf'];

export interface ReplicaChoice {
  readonly copy: ReadOptions['copy'];
  /** Called if the `oldest` copy lacked a write. */
  onStale(): void;
}

export const linearizableRead: ReplicaChoice = { copy: undefined, onStale() {} };

interface KeyspaceOptions {
  /** Says for each command that only reads which copy it gets. @default the last value */
  readonly chooseReplica?: (names: readonly string[]) => ReplicaChoice;
  /** Counts what is read. */
  readonly memory?: MemoryBudget;
  /** Gets what steps publish. */
  readonly pubSub?: PubSub;
}

export class Keyspace {
  /** Begins anew with each server, so that a test finds the same again. */
  readonly random = new Prng(1);
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  private readonly cluster: MapSource;
  /** Removes what is left of large hashes. */
  readonly sweep: HashSweep;
  private readonly databases: Databases;
  private readonly chooseReplica: (names: readonly string[]) => ReplicaChoice;
  private readonly memory: MemoryBudget;
  private readonly pubSub: PubSub;
  /** The last writes of each key that is being written. */
  private readonly writing = new Map<string, WriteGroup>();

  /** @param name The name of the map that has database 0. */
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
   * Reads each key for itself, and decides with what was found.
   *
   * @param names Of keys: see `key-names.ts`.
   * @param choice The copies that are read.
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

  /** Whether a read found something else than the last values. While too few nodes are up nobody can tell. */
  private async areStale(values: Values): Promise<boolean> {
    for (const [name, value] of values) {
      if (!isDeepStrictEqual(await this.readOne(name).catch(() => value), value)) return true;
    }
    return false;
  }

  /** Goes on where a command needs more than its keys: the parts of a large hash. */
  private async readMore<T>(
    names: readonly string[],
    decide: (snapshot: Snapshot) => T,
    needed: readonly string[],
    values: Map<string, StoredValue | undefined>,
  ): Promise<T> {
    const [part, ...others] = needed.filter((name) => !values.has(name));
    if (others.length > 0) return this.change(needed, decide);
    // One part of a hash was the same, or was not there, at some time since the key was read.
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
      this.memory.saw(length);
      caller.hold(length);
      return value;
    } finally {
      this.memory.giveBack(reservedBytes);
    }
  }

  private snapshot(values: Values, ids: string[] = [], versionOf?: VersionOf): Snapshot {
    const { valueBytesMax, random, pubSub } = this;
    const settings = { nowMs: hostTime.wallMs, valueBytesMax, random, ids, pubSub };
    return new Snapshot(settings, values, versionOf);
  }

  /**
   * Writes one key. All writes that wait for it in the queue of its map are decided together, as if each
   * had followed the one before, and stored once. Otherwise a key that many clients write would be slow.
   */
  async write(name: string, write: KeyWrite, caller: Caller = internalCaller): Promise<Reply> {
    const last = this.writing.get(name);
    // It goes along with those that wait.
    if (last?.isDecided === false) return joined(last, write, caller);
    // Nobody writes the key, and what it holds does not matter.
    if (last === undefined && write.value !== null) {
      this.writing.set(name, DIRECT_WRITE);
      try {
        await this.databases.set(name, write.value);
        return 'OK';
      } finally {
        if (this.writing.get(name) === DIRECT_WRITE) this.writing.delete(name);
      }
    }
    // It waits, and others may join it.
    const group: WriteGroup = { writes: [], isDecided: false };
    const reply = joined(group, write, caller);
    this.writing.set(name, group);
    void this.writeGroup(name, group);
    return reply;
  }

  /** Never rejects: each write is told how it ended. */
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
      // Those that join meanwhile are carried out too.
      for (const { decide, resolve, reject } of writes) {
        if (isDivisible) await this.change([name], decide).then(resolve, reject);
        else reject(error);
      }
    }
    group.isDecided = true;
    if (this.writing.get(name) === group) this.writing.delete(name);
  }

  /**
   * Changes keys in one step: all or none of them, and nobody sees a part.
   *
   * @param decide May be called again, so it does nothing but decide.
   * @param onDecided Called when `decide` will not be called again.
   * @throws {TooManyItems}
   */
  async change<T>(
    names: readonly string[],
    decide: (snapshot: Snapshot) => T,
    onDecided = () => {},
  ): Promise<T> {
    // A script may have none.
    if (names.length === 0) {
      const snapshot = this.snapshot(new Map());
      const result = decide(snapshot);
      for (const message of snapshot.messages) this.pubSub.publish(message);
      return result;
    }
    const ids: string[] = [];
    let needed: readonly string[] = [...new Set(names)];
    for (;;) {
      if (needed.length > TRANSACTION_ITEM_COUNT_MAX) {
        throw new TooManyItems(
          `ERR the command or transaction accesses more than ${TRANSACTION_ITEM_COUNT_MAX} keys and parts of large hashes. Split it into smaller ones`,
        );
      }
      if (needed.length > 1 && this.memory.mayExceed(needed.length)) await this.checkSizes(needed);
      const reservedBytes = await this.memory.reserve(needed.length);
      try {
        return await this.changeItems(needed, ids, decide, onDecided);
      } catch (error) {
        if (!(error instanceof MissingItems)) throw error;
        needed = [...new Set([...names, ...error.names])];
      } finally {
        this.memory.giveBack(reservedBytes);
      }
    }
  }

  /** Reads values one by one before a step has all of them at once. @throws {TooManyItems} */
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
          this.memory.saw(bytes?.length ?? 0);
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

  /** How many copies, beside a first one, have the last writes of these keys. */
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
    // A write is acknowledged once more than half of the copies have it.
    return isEverywhere ? replicationFactor - 1 : Math.floor(replicationFactor / 2);
  }

  /** Lists the keys of a database, as long as somebody waits for them. */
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
      this.memory.giveBack(reservedBytes);
    }
  }

  databasesInUse(copy?: ReadOptions['copy']): Promise<readonly number[]> {
    return this.databases.inUse(copy);
  }

  /** The names and values of all databases. */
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
      this.memory.giveBack(reservedBytes);
    }
  }

  /** Deletes the keys that are there, of one database or of all. One that is written meanwhile may stay. */
  async clear(database?: number): Promise<void> {
    await this.databases.clear(database);
    await this.sweep.sweep();
  }
}

/**
 * Calls a function for each item, for some of them at the same time, in their order. All calls have
 * ended before it throws.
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
