/**
 * One of the two processes of an application that follows `docs/indexes.md`. It writes users
 * and runs the steps of the migration. It sends SIGKILL to itself, because a signal from the
 * supervisor could arrive after the step has completed.
 */
import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { Ajv } from 'ajv';
import { inParallel } from '../../../lib/core/base/parallel.ts';
import {
  Cluster,
  type ClusterMap,
  type ClusterOptions,
  type Codec,
  isRingletError,
  json,
  type MapOptions,
} from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import {
  contentsOf,
  hasReached,
  ITEM_COUNT,
  keyOf,
  PERMANENT_COUNT,
  type Step,
  stateOf,
  type User,
  userOf,
  type Write,
} from './users.ts';

/** The number of concurrent request loops in each process. */
const WRITER_COUNT = 3;

/** Each writer owns one residue class of the IDs. Only the migration writes the last class. */
const CLASS_COUNT = 2 * WRITER_COUNT + 1;

/** The map's default TTL. No user has it, so the ledger detects a write that applies it. */
const DEFAULT_TTL_MS = 86_400_000;

const { random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
const plain = json<User>();
const isValid = new Ajv().compile({ type: 'object', required: ['visits', 'address'] });
const noSuchUser = new Error('The user does not exist.');

let step: Step;
let users: ClusterMap<User>;
let writers: Promise<void>[] = [];
let isWriting = false;
let itemsUntilKill = Number.POSITIVE_INFINITY;

function kill(): void {
  process.kill(process.pid, 'SIGKILL');
}

/** Counts an item that the current step has processed. */
function countItem(): void {
  if (--itemsUntilKill === 0) kill();
}

function openUsers(
  indexes: MapOptions<User>['indexes'] = {},
  decode = plain.decode,
): ClusterMap<User> {
  const encode = (user: User) => {
    assert(isValid(user));
    return plain.encode(user);
  };
  const codec: Codec<User> = hasReached(step, 'validate') ? { ...plain, encode, decode } : plain;
  return cluster.map('users', { codec, indexes, ttlMs: DEFAULT_TTL_MS });
}

function upgrade({ visits, city, address }: User): User {
  return userOf({ visits, city: city ?? address!.city }, step);
}

function visit(user: User | undefined): User {
  if (user === undefined) throw noSuchUser;
  return upgrade({ ...user, visits: user.visits + 1 });
}

async function writeUsers(idClass: number): Promise<void> {
  while (isWriting) {
    const id = idClass + CLASS_COUNT * random.int(Math.floor(ITEM_COUNT / CLASS_COUNT));
    const key = keyOf(id);
    const other = id < PERMANENT_COUNT ? 'visit' : 'delete';
    const write = random.pick<Write>(['visit', other, stateOf(random.int(1e6))]);
    record(JSON.stringify(['attempt', key, write]));
    try {
      if (write === 'visit') await users.update(key, visit, { keepExpiry: true });
      else if (write === 'delete') await users.delete(key);
      else await users.set(key, userOf(write, step), { expiresMs: write.expiresMs });
      record(JSON.stringify(['stored', key]));
    } catch (error) {
      const isFailover = isRingletError(error, 'RINGLET_NODE_STOPPED') && !error.definite;
      if (error !== noSuchUser && !isFailover) throw error;
    }
  }
}

function convert(isOld: (user: User) => boolean, cursor: string | null): Promise<unknown> {
  const change = (user: User) => {
    countItem();
    return isOld(user) ? upgrade(user) : undefined;
  };
  return users.updateMany(change, {
    cursor,
    onProgress: (progress) => record(JSON.stringify(['cursor', progress.cursor])),
  });
}

/** Declares the new index, and waits for its backfill, which decodes every item. */
function addIndex(field: string): Promise<number> {
  const declared = openUsers({ byAddress: field }, (bytes) => {
    countItem();
    return plain.decode(bytes);
  });
  return declared.count({ index: 'byAddress' });
}

const migration: Record<Step, (cursor: string | null) => Promise<unknown>> = {
  'add-field': (cursor) => convert((user) => user.address === undefined, cursor),
  async validate() {
    await assert.rejects(users.set('invalid', { visits: 0 }), { code: 'RINGLET_VALUE_TYPE' });
    for await (const user of users.values()) {
      assert(isValid(user));
      countItem();
    }
  },
  'add-mistyped-index': () => assert.rejects(addIndex('address'), { code: 'RINGLET_VALUE_TYPE' }),
  'correct-index': () => addIndex('address.city'),
  async 'remove-index'() {
    // A removal reports no progress. It hides the index first, and then deletes the entries.
    const observe = async () => {
      while ((await users.indexNames()).includes('byCity')) await setImmediate();
      countItem();
    };
    await Promise.all([users.removeIndex('byCity'), observe()]);
  },
  'remove-field': (cursor) => convert((user) => user.city !== undefined, cursor),
  async 'drop-map'() {
    const wishlists = cluster.map('wishlists');
    if (itemsUntilKill === Number.POSITIVE_INFINITY) return wishlists.drop();
    const changes = wishlists.watch({ initial: true });
    // Once the watch has delivered the initial items, it reports every delete.
    for (let n = 0; n < ITEM_COUNT; n++) await changes.next();
    const observe = async () => {
      for await (const { value } of changes) if (value === undefined) countItem();
    };
    return Promise.all([wishlists.drop(), observe()]);
  },
};

serveCommands({
  async load() {
    const oldUsers = cluster.map<User>('users', { indexes: { byCity: 'city' } });
    async function* wishlists(): AsyncGenerator<[string, object]> {
      for (let id = 0; id < ITEM_COUNT; id++) yield [keyOf(id), { product: id }];
    }
    await cluster.map('wishlists', { indexes: { byProduct: 'product' } }).setMany(wishlists());
    await inParallel([...Array(ITEM_COUNT).keys()], 256, async (id) => {
      const { expiresMs, ...user } = stateOf(id);
      await oldUsers.set(keyOf(id), user, { expiresMs });
    });
  },
  /** Starts writing with the application code that a step requires. */
  deploy(name, processIndex) {
    step = name as Step;
    users = openUsers();
    isWriting = true;
    const first = Number(processIndex) * WRITER_COUNT;
    writers = Array.from({ length: WRITER_COUNT }, (_, index) => writeUsers(first + index));
  },
  async crash(itemCount) {
    itemsUntilKill = Number(itemCount);
    await migration[step](null);
    record(`problem ${step} completed before the kill`);
    kill();
  },
  resume: (cursor) => migration[step](cursor || null),
  async read() {
    isWriting = false;
    await Promise.all(writers);
    return contentsOf(cluster);
  },
  close: () => cluster.close(),
});
