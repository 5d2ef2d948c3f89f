/**
 * The in-memory view of the keyspace on which Redis commands run. A snapshot holds the values that
 * a map transaction has read, and buffers its writes. If a command needs an item that was not read,
 * it throws {@link MissingItems}, and the transaction restarts with that item included.
 */
import { randomBytes } from 'node:crypto';
import type { Prng } from '../../core/base/prng.ts';
import { keyName } from './key-names.ts';
import type { Message, PubSub } from './pub-sub.ts';
import { asReplyError, type Reply, ReplyError } from './reply.ts';
import { checkSize, type ExpiryMs, type StoredValue } from './stored-value.ts';

/** Thrown to restart a transaction with the items that `names` lists. */
export class MissingItems extends Error {
  readonly names: readonly string[];

  constructor(names: readonly string[]) {
    super('a step needs more items');
    this.names = names;
  }
}

export interface SnapshotSettings {
  readonly nowMs: number;
  readonly valueBytesMax: number;
  readonly random: Prng;
  /**
   * The IDs generated for the large hashes that this transaction creates. The transaction reuses
   * them if it restarts.
   */
  readonly ids: string[];
  /** The pub/sub registry, from which `PUBLISH` gets its number of receivers. */
  readonly pubSub: PubSub;
}

/** Values by item name (see `key-names.ts`). */
export type Values = ReadonlyMap<string, StoredValue | undefined>;

const NONE: Values = new Map();

/** The items that one attempt of a transaction has read, together with its buffered writes. */
export class Snapshot {
  readonly settings: SnapshotSettings;
  private readonly found: Values;
  /** Returns the version that an item had when it was read, ignoring buffered writes. */
  readonly versionOf: (name: string) => string;
  /** The buffered writes. The map is created lazily, because most commands only read. */
  private changes: Map<string, StoredValue | undefined> | null = null;
  /** The values that the buffered writes replaced, oldest first. */
  private readonly undoLog: (readonly [string, StoredValue | undefined])[] = [];
  private idCount = 0;
  /** The pub/sub messages to publish after the transaction commits. */
  readonly messages: Message[] = [];

  constructor(settings: SnapshotSettings, found: Values, versionOf = (_name: string) => '') {
    this.settings = settings;
    this.found = found;
    this.versionOf = versionOf;
  }

  get changed(): Values {
    return this.changes ?? NONE;
  }

  /** Returns the value that was read, ignoring buffered writes. */
  before(name: string): StoredValue | undefined {
    return this.found.get(name);
  }

  /** Returns a unique ID for a new large hash. */
  newId(): string {
    const { ids } = this.settings;
    ids[this.idCount] ??= randomBytes(12).toString('base64');
    return ids[this.idCount++]!;
  }

  /** Buffers a pub/sub message, and returns the number of subscribers that will receive it. */
  publish(message: Message): number {
    this.messages.push(message);
    return this.settings.pubSub.receiverCount(message);
  }

  /** Returns the view of one database. */
  in(database: number): Items {
    return new Items(this, database);
  }

  /** @throws {MissingItems} */
  read(name: string): StoredValue | undefined {
    if (!this.found.has(name)) this.need([name]);
    return this.changes?.has(name) ? this.changes.get(name) : this.found.get(name);
  }

  /**
   * Buffers a write. `undefined` deletes the item.
   * @throws {MissingItems} if the item was not read
   * @throws {ReplyError} if the value is too large
   */
  write(name: string, value: StoredValue | undefined): void {
    const old = this.read(name);
    if (value !== undefined) checkSize(value, this.settings.valueBytesMax);
    this.undoLog.push([name, old]);
    this.changes ??= new Map();
    this.changes.set(name, value);
  }

  /**
   * Requires these items to be in the snapshot.
   * @throws {MissingItems} if any of them was not read
   */
  need(names: readonly string[]): void {
    if (names.every((name) => this.found.has(name))) return;
    throw new MissingItems([...new Set([...this.found.keys(), ...names])]);
  }

  /** Sets a savepoint, and returns a function that rolls back to it. */
  savepoint(): () => void {
    const { idCount } = this;
    const [changeCount, messageCount] = [this.undoLog.length, this.messages.length];
    return () => {
      while (this.undoLog.length > changeCount) this.changes!.set(...this.undoLog.pop()!);
      this.messages.length = messageCount;
      // The counter of new hash IDs is rolled back too, so that a later command gets the same ID
      // when the transaction restarts. With a different ID, the items that were loaded for that
      // command would be the wrong ones.
      this.idCount = idCount;
    };
  }

  /**
   * Runs several commands. As in Redis, a command that fails does not affect the others.
   * @throws {MissingItems} with the items that any of the commands needs
   */
  all(commands: readonly (() => Reply)[]): Reply[] {
    const missing: string[] = [];
    const replies = commands.map((command) => {
      const undo = this.savepoint();
      try {
        return command();
      } catch (error) {
        undo();
        if (!(error instanceof MissingItems)) return asReplyError(error);
        missing.push(...error.names);
        return null;
      }
    });
    if (missing.length > 0) throw new MissingItems([...new Set(missing)]);
    return replies;
  }
}

/**
 * One database within a snapshot, through which a command reads and writes keys. It hides expired
 * keys.
 */
export class Items {
  readonly snapshot: Snapshot;
  readonly database: number;

  constructor(snapshot: Snapshot, database: number) {
    this.snapshot = snapshot;
    this.database = database;
  }

  get nowMs(): number {
    return this.snapshot.settings.nowMs;
  }

  in(database: number): Items {
    return this.snapshot.in(database);
  }

  get(key: Buffer): StoredValue | undefined {
    const value = this.snapshot.read(keyName(this.database, key));
    return value === undefined || this.hasExpired(value.endMs) ? undefined : value;
  }

  /**
   * Returns a string value.
   * @throws {ReplyError} WRONGTYPE if the key holds a different type, as `getHash` and `getSorted`
   * also do
   */
  getString(key: Buffer): StoredValue | undefined {
    const value = this.get(key);
    if (value?.isHash || value?.isSorted) throw wrongType();
    return value;
  }

  getHash(key: Buffer): StoredValue | undefined {
    const value = this.get(key);
    if (value !== undefined && !value.isHash) throw wrongType();
    return value;
  }

  getSorted(key: Buffer): StoredValue | undefined {
    const value = this.get(key);
    if (value !== undefined && !value.isSorted) throw wrongType();
    return value;
  }

  /** Writes a key. A value that is `undefined` or has already expired deletes the key. */
  set(key: Buffer, value: StoredValue | undefined): void {
    const isGone = value === undefined || this.hasExpired(value.endMs);
    this.snapshot.write(keyName(this.database, key), isGone ? undefined : value);
  }

  private hasExpired(endMs: ExpiryMs): boolean {
    return endMs <= this.nowMs;
  }
}

function wrongType(): ReplyError {
  return new ReplyError('WRONGTYPE Operation against a key holding the wrong kind of value');
}
