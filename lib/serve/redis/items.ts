/**
 * The keys as commands see them: the values that a step has read, and its changes. A step reads more
 * when a command asks for a key that it lacks.
 */
import { randomBytes } from 'node:crypto';
import type { Prng } from '../../core/base/prng.ts';
import { keyName } from './key-names.ts';
import type { Message, PubSub } from './pub-sub.ts';
import { asReplyError, type Reply, ReplyError } from './reply.ts';
import { checkSize, type ExpiryMs, type StoredValue } from './stored-value.ts';

/** Thrown to begin a step again with these items, by name. */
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
  /** Ids of new hashes. A step that is begun again has the same. */
  readonly ids: string[];
  /** Gets what the step publishes. */
  readonly pubSub: PubSub;
}

/** Values by the names of their items: see `key-names.ts`. */
export type Values = ReadonlyMap<string, StoredValue | undefined>;

const NONE: Values = new Map();

/** One look at some items, and the changes that a command decides with it. */
export class Snapshot {
  readonly settings: SnapshotSettings;
  private readonly found: Values;
  /** The version of an item that was found, whatever has changed since. */
  readonly versionOf: (name: string) => string;
  /** `null` until there are any: most commands only read. */
  private changes: Map<string, StoredValue | undefined> | null = null;
  /** Values that the changes have replaced, the oldest first. */
  private readonly undoLog: (readonly [string, StoredValue | undefined])[] = [];
  private idCount = 0;
  /** To be published once the changes have taken effect. */
  readonly messages: Message[] = [];

  constructor(settings: SnapshotSettings, found: Values, versionOf = (_name: string) => '') {
    this.settings = settings;
    this.found = found;
    this.versionOf = versionOf;
  }

  get changed(): Values {
    return this.changes ?? NONE;
  }

  /** The value that was found, whatever has changed since. */
  before(name: string): StoredValue | undefined {
    return this.found.get(name);
  }

  /** An id that no hash had before. */
  newId(): string {
    const { ids } = this.settings;
    ids[this.idCount] ??= randomBytes(12).toString('base64');
    return ids[this.idCount++]!;
  }

  /** @returns how many will get it */
  publish(message: Message): number {
    this.messages.push(message);
    return this.settings.pubSub.receiverCount(message);
  }

  /** The keys of a database. */
  in(database: number): Items {
    return new Items(this, database);
  }

  /** @throws {MissingItems} */
  read(name: string): StoredValue | undefined {
    if (!this.found.has(name)) this.need([name]);
    return this.changes?.has(name) ? this.changes.get(name) : this.found.get(name);
  }

  /** @throws {MissingItems}, {ReplyError} if the value is too large */
  write(name: string, value: StoredValue | undefined): void {
    const old = this.read(name);
    if (value !== undefined) checkSize(value, this.settings.valueBytesMax);
    this.undoLog.push([name, old]);
    this.changes ??= new Map();
    this.changes.set(name, value);
  }

  /** Throws if the step lacks one of these. @throws {MissingItems} */
  need(names: readonly string[]): void {
    if (names.every((name) => this.found.has(name))) return;
    throw new MissingItems([...new Set([...this.found.keys(), ...names])]);
  }

  /** @returns a function that takes back what happens from now on */
  savepoint(): () => void {
    const { idCount } = this;
    const [changeCount, messageCount] = [this.undoLog.length, this.messages.length];
    return () => {
      while (this.undoLog.length > changeCount) this.changes!.set(...this.undoLog.pop()!);
      this.messages.length = messageCount;
      // Otherwise the next command would lack the parts of another new hash.
      this.idCount = idCount;
    };
  }

  /**
   * Carries out several commands. One may be refused, and the others take effect, as in Redis.
   *
   * @throws {MissingItems} what all of them lack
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

/** The keys of a database in a snapshot, as a command finds and leaves them. */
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

  /** @throws {ReplyError} if the key holds something else, as for the two below */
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

  /** `undefined` deletes the key. So does an end that has passed. */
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
