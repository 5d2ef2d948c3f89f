/** Tests unique indexes on a table with several stores, slow requests and lost responses. */
import { mock } from 'node:test';
import { DeleteItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import type { ExecutionContext } from 'ava';
import { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/index.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import {
  type Answer,
  InterceptedClient,
  withoutAnswer,
} from '../../helpers/table/intercepted-client.ts';
import { MeteredClient } from '../../helpers/table/metered-client.ts';
import { lastingClaimCountOf } from '../../helpers/table/table-contents.ts';
import {
  clientOf,
  startDynalite,
  startOwnServer,
  storeOn,
} from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
const client = clientOf(server.url);
test.after.always(() => server[Symbol.asyncDispose]());

interface User {
  readonly email?: string | string[] | null;
  readonly team?: string | null;
  readonly visits?: number;
}

const code = 'RINGLET_UNIQUE_VIOLATION';
const indexes = { email: { fields: 'email', unique: true } };
const WRITE = 'TransactWriteItems';

/** Opens two stores. The requests of the first can be intercepted, and neither declares an index. */
async function openBoth(t: ExecutionContext, table: string, options = {}) {
  const own = new InterceptedClient(server.url);
  const first = await storeOn(server, table, { client: own.client, ...options });
  const second = await storeOn(server, table, options);
  t.teardown(() => Promise.all([first.close(), second.close()]).then(() => {}));
  const declare = () => second.map<User>('users', { indexes });
  const [mine, theirs] = [first.map<User>('users'), second.map<User>('users')];
  return { own, first, second, mine, theirs, declare };
}

async function openDeclared(t: ExecutionContext, table: string, options = {}) {
  const both = await openBoth(t, table, options);
  await both.declare().indexNames();
  return both;
}

async function conflicts(t: ExecutionContext, write: Promise<unknown>, conflictingKey: unknown) {
  t.like(await t.throwsAsync(write), { code, conflictingKey, definite: true });
}

test('every kind of write is rejected, also in a store that has not declared the index', async (t) => {
  const { first, mine, theirs } = await openDeclared(t, 'writers');
  const taken = { email: 'a' };
  await theirs.set(['team', 'ann'], taken);
  await mine.set('bob', { email: 'b' });
  const before = await mine.entry('bob');
  for (const write of [
    () => mine.set('bob', taken),
    () => mine.add('eve', taken),
    () => mine.update('bob', () => taken),
    () => mine.setMany([['bob', taken]]),
    () =>
      first.transaction(
        [
          [mine, 'bob'],
          [mine, 'eve'],
        ],
        () => [taken, { email: 'e' }],
      ),
    () => first.transaction(async (tx) => void (await tx.map(mine).set('bob', taken))),
  ])
    await conflicts(t, write(), ['team', 'ann']);
  await t.throwsAsync(
    mine.updateMany(() => taken),
    { code },
  );
  t.deepEqual(await mine.entry('bob'), before);
  t.is(await mine.count({ index: 'email' }), 2);
});

test('null and missing fields never conflict, and compound values conflict only as a whole', async (t) => {
  await using store = await storeOn(server, 'compound');
  const pair = { fields: ['team', 'email'], unique: true };
  const users = store.map<User>('users', { indexes: { pair } });
  const partial = [{}, { team: 'x' }, { team: 'x', email: null }, { team: null, email: 'a' }];
  await users.setMany([...partial, ...partial].map((user, at) => [`k${at}`, user]));
  await users.set('ann', { team: 'x', email: ['a', 'a', 'b'] });
  await users.set('bob', { team: 'y', email: 'a' });
  await conflicts(t, users.set('eve', { team: 'x', email: ['c', 'b'] }), 'ann');
  await users.set('eve', { team: 'x', email: 'c' });
});

test('a store loses a value that another store claims while its write is in flight', async (t) => {
  const { own, mine, theirs } = await openDeclared(t, 'race');
  own.once(WRITE, (send) => theirs.set('ann', { email: 'a' }).then(send));
  await conflicts(t, mine.set('bob', { email: 'a' }), 'ann');
  // A value that has been freed is claimed by the second attempt, after a read of its record.
  await theirs.delete('ann');
  let count = 0;
  own.intercept = async (operation, _body, send) => {
    if (operation === WRITE && ++count === 2) await theirs.set('eve', { email: 'a' });
    return send();
  };
  await conflicts(t, mine.set('bob', { email: 'a' }), 'eve');
});

test('a delayed request cannot apply a write that was reported as a violation', async (t) => {
  const { own, mine, theirs } = await openDeclared(t, 'delayed');
  await theirs.set('ann', { email: 'a' });
  let late!: () => Promise<Answer>;
  own.once(WRITE, async (send) => {
    late = send;
    throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
  });
  await conflicts(t, mine.set('bob', { email: 'a' }), 'ann');
  await theirs.delete('ann');
  (await late()).body.resume();
  t.false(await mine.has('bob'));
});

test('a violation is not reported for a cached item or a read that is out of date', async (t) => {
  const { own, first, second, mine, theirs } = await openDeclared(t, 'stale');
  const next = (user?: User) => ({ email: `${user!.email}+` });
  await mine.set('bob', { email: 'b' });
  await theirs.set('ann', { email: 'b+' });
  await theirs.set('bob', { email: 'c' });
  t.deepEqual(await mine.update('bob', next), { email: 'c+' });

  // Another store takes the next number after this transaction has read the counter.
  const register = (store: typeof first, key: string) =>
    store.transaction(async (tx) => {
      const number = await tx
        .map(store.map<number>('counts'))
        .update('last', (last = 0) => last + 1);
      await tx.map(store.map<User>('users')).set(key, { email: `n${number}` });
    });
  await register(first, 'one');
  await mine.set('warm', { email: 'n3' });
  await mine.delete('warm');
  await register(second, 'two');
  own.once('BatchGetItem', (send) => register(second, 'three').then(send));
  await register(first, 'four');
  t.deepEqual(await mine.getMany(['three', 'four']), [{ email: 'n3' }, { email: 'n4' }]);
});

test('a claim deletes an expired holder, which a clock that is behind would revive', async (t) => {
  const { mine, theirs } = await openDeclared(t, 'expiry');
  await theirs.set('ann', { email: 'a' }, { ttlMs: 600_000 });
  t.is(await lastingClaimCountOf(client, 'expiry'), 0);
  await theirs.set('ann', { email: 'a' });
  t.is(await lastingClaimCountOf(client, 'expiry'), 1, 'the claim lasts as long as its item');
  await theirs.set('ann', { email: 'a' }, { ttlMs: 30_000 });
  const clock = mock.getter(hostTime, 'wallMs', () => Date.now() + 31_000);
  t.teardown(() => clock.mock.restore());
  await mine.set('bob', { email: 'a' });
  clock.mock.restore();
  t.deepEqual(await listOf(theirs.keys()), ['bob']);
});

test('a bulk write can take a value that an earlier entry frees', async (t) => {
  const { own, mine } = await openDeclared(t, 'bulk');
  await mine.set('ann', { email: 'a' });
  const hasRead = Promise.withResolvers<void>();
  let readCount = 0;
  own.intercept = async (operation, body, send) => {
    // The first entry is held back until the second has checked its value, or has started to wait.
    if (operation === WRITE && body.includes('"Delete"')) await hasRead.promise;
    const answer = await send();
    if (operation === 'TransactGetItems' || (operation === 'BatchGetItem' && ++readCount === 2))
      hasRead.resolve();
    return answer;
  };
  await mine.setMany([
    ['ann', { email: 'b' }],
    ['bob', { email: 'a' }],
  ]);
  t.deepEqual(await listOf(mine.keys({ index: 'email' })), ['bob', 'ann']);
});

test('only new values count toward the limit of a transaction [slow]', async (t) => {
  const { mine } = await openDeclared(t, 'limit');
  const emails = (start: string, length: number) => Array.from({ length }, (_, at) => start + at);
  await t.throwsAsync(mine.set('ann', { email: emails('a', 100) }), {
    code: 'RINGLET_VALUE_TOO_LARGE',
    message: /100 new unique values need 101 records/,
  });
  await mine.set('ann', { email: emails('a', 99) }, { ttlMs: 600_000 });
  await mine.set('ann', { email: [...emails('a', 50), ...emails('b', 50)] });
  t.is(await lastingClaimCountOf(client, 'limit'), 100);
  await conflicts(t, mine.set('bob', { email: 'a49' }), 'ann');
  await mine.delete('ann');
  t.is(await lastingClaimCountOf(client, 'limit'), 0);
});

test('a write is checked against all items while the index is being built', async (t) => {
  const { theirs, declare } = await openBoth(t, 'building', { indexDelayMs: 600_000 });
  await theirs.set('ann', { email: 'a' });
  await conflicts(t, declare().set('bob', { email: 'a' }), 'ann');
  await theirs.set('bob', { email: 'b' });
  await theirs.set('ann', { email: 'c' });
  await theirs.set('eve', { email: 'a' });
  await conflicts(t, theirs.set('ann', { email: 'b' }), 'bob');
});

test('a failed index names its duplicates, rejects new ones, and recovers once they are corrected', async (t) => {
  const { second, mine, declare } = await openBoth(t, 'duplicates');
  const plain = second.map<User>('users', { indexes: { email: 'email' } });
  for (const key of ['ann', 'bob', 'cid']) await plain.set(key, { email: 'a' });
  await t.throwsAsync(declare().count({ index: 'email' }), { code, message: /"ann" and "bob"/ });
  await mine.set('bob', { email: 'a', visits: 1 });
  for (const key of ['ann', 'bob']) {
    await conflicts(t, mine.set('eve', { email: 'a' }), key);
    await mine.set(key, { email: key });
  }
  t.is(await declare().count({ index: 'email' }), 3);
  await conflicts(t, mine.set('eve', { email: 'a' }), 'cid');
  t.true(await mine.removeIndex('email'));
  t.is(await lastingClaimCountOf(client, 'duplicates'), 0);
  await mine.set('eve', { email: 'a' });
});

test('a backfill deletes an expired duplicate instead of failing', async (t) => {
  const { theirs, declare } = await openBoth(t, 'expired-duplicate');
  await theirs.set('ann', { email: 'a' }, { ttlMs: 30_000 });
  await theirs.set('bob', { email: 'a' });
  const clock = mock.getter(hostTime, 'wallMs', () => Date.now() + 31_000);
  t.teardown(() => clock.mock.restore());
  t.is(await declare().count({ index: 'email' }), 1);
  clock.mock.restore();
  t.false(await theirs.has('ann'));
});

for (const [operation, earlier] of [
  ['PutItem', {}],
  [WRITE, { email: 'email' }],
] as const) {
  test(`a duplicate that a slow ${operation} stores after the backfill makes the index fail`, async (t) => {
    const { own, first, mine, declare } = await openBoth(t, `slow-${operation}`);
    await first.map('users', { indexes: earlier }).set('ann', { email: 'a' });
    own.once(operation, (send) => declare().count({ index: 'email' }).then(send));
    await mine.set('bob', { email: 'a' });
    await t.throwsAsync(mine.count({ index: 'email' }), { code, message: /"ann" and "bob"/ });
  });
}

test('the constraint is restored after the table was emptied', async (t) => {
  const { mine } = await openDeclared(t, 'emptied');
  await mine.set('ann', { email: 'a' });
  const TableName = 'emptied';
  for (const { p, s } of (await client.send(new ScanCommand({ TableName }))).Items!)
    await client.send(new DeleteItemCommand({ TableName, Key: { p: p!, s: s! } }));
  await using fresh = await storeOn(server, TableName);
  await fresh.map('users', { indexes: { email: 'email' } }).set('bob', { email: 'a' });
  await mine.indexNames();
  await conflicts(t, mine.set('eve', { email: 'a' }), 'bob');
});

test('a server without transactions rejects the declaration', async (t) => {
  await using dynalite = await startDynalite();
  await using store = await storeOn(dynalite, 'plain');
  await t.throwsAsync(store.map('users', { indexes }).set('ann', { email: 'a' }), {
    code: 'RINGLET_UNSUPPORTED',
  });
  t.deepEqual(await store.map('users').indexNames(), []);
});

test('a write needs no more requests than a transaction with a second map', async (t) => {
  const meter = new MeteredClient(server.url);
  let requestCount = 0;
  meter.client.middlewareStack.add(
    (next) => (parts) => {
      requestCount++;
      return next(parts);
    },
    { step: 'initialize' },
  );
  await using store = await storeOn(server, 'costs', {
    client: meter.client,
    indexDelayMs: 600_000,
  });
  const costOf = async (write: () => Promise<unknown>) => {
    requestCount = 0;
    const { readUnits, writeUnits } = await meter.measure(write);
    return [requestCount, readUnits, writeUnits];
  };
  const users = store.map<User>('users', { indexes });
  const [plain, emails] = [store.map<User>('plain'), store.map<string>('emails')];
  const register = (key: string, email: string) =>
    store.transaction(
      [
        [plain, key],
        [emails, email],
      ],
      () => [{ email }, key],
    );
  await users.set('first', { email: 'f' });
  await register('first', 'f');
  const costs = {
    create: await costOf(() => users.set('ann', { email: 'a' })),
    createInTwoMaps: await costOf(() => register('ann', 'a')),
    change: await costOf(() => users.set('ann', { email: 'b' })),
    changeInTwoMaps: await costOf(() =>
      store.transaction(
        [
          [plain, 'ann'],
          [emails, 'a'],
          [emails, 'b'],
        ],
        () => [{ email: 'b' }, undefined, 'ann'],
      ),
    ),
    keep: await costOf(() => users.set('ann', { email: 'b', visits: 1 })),
    reuse: await costOf(() => users.set('bob', { email: 'a' })),
    violate: await costOf(() => users.set('eve', { email: 'a' }).catch(() => {})),
  };
  t.deepEqual(costs, {
    create: [2, 1, 6],
    createInTwoMaps: [2, 4, 4],
    change: [1, 0, 10],
    changeInTwoMaps: [2, 6, 6],
    keep: [1, 0, 1],
    reuse: [5, 3, 12],
    violate: [6, 7, 6],
  });
});

test('random writes of two stores with lost responses agree with a model [slow]', async (t) => {
  const seed = Number(process.env.SEED ?? 1);
  t.log(`seed ${seed}`);
  const random = new Prng(seed);
  const { own, first, second, theirs } = await openDeclared(t, 'random');
  const faults = random.split('faults');
  own.intercept = (_operation, _body, send) => (faults.chance(0.1) ? withoutAnswer(send) : send());
  const keys = ['a', 'b', 'c', 'd', 'e'];
  type State = ReadonlyMap<string, string[] | undefined>;
  type Writes = [string, string[] | undefined][];
  const isUnique = (state: State) => {
    const all = [...state.values()].flatMap((emails) => [...new Set(emails)]);
    return new Set(all).size === all.length;
  };
  const drawWrites = (state: State): Writes => {
    const at = random.int(keys.length);
    const [one, other] = [keys[at]!, keys[(at + 1 + random.int(4)) % keys.length]!];
    const draw = () =>
      random.chance(0.2)
        ? undefined
        : Array.from({ length: 1 + random.int(2) }, () => `e${random.int(7)}`);
    if (random.chance(0.6)) return [[one, draw()]];
    const isSwap = random.chance(0.5);
    return [
      [one, isSwap ? state.get(other) : draw()],
      [other, isSwap ? state.get(one) : draw()],
    ];
  };
  const apply = (store: typeof first, writes: Writes) =>
    store
      .transaction(
        writes.map(([key]) => [store.map<User>('users'), key] as const),
        () => writes.map(([, email]) => email && { email }),
      )
      .then(
        () => true,
        (error) => (isRingletError(error, code) ? false : Promise.reject(error)),
      );
  const textOf = (state: State, outcomes: boolean[]) =>
    JSON.stringify([keys.map((key) => state.get(key)), outcomes]);
  let model: State = new Map();
  const seen = new Set<boolean>();
  for (let round = 0; round < 60; round++) {
    const both = [drawWrites(model), drawWrites(model)];
    const serial = [0, 1].map((firstAt) => {
      let state = model;
      const outcomes: boolean[] = [];
      for (const at of [firstAt, 1 - firstAt]) {
        const next = new Map([...state, ...both[at]!]);
        outcomes[at] = isUnique(next);
        if (outcomes[at]) state = next;
      }
      return textOf(state, outcomes);
    });
    const outcomes = await Promise.all([apply(first, both[0]!), apply(second, both[1]!)]);
    const found = await theirs.getMany(keys);
    model = new Map(keys.map((key, at) => [key, found[at]?.email as string[] | undefined]));
    t.true(serial.includes(textOf(model, outcomes)), `round ${round} has a serial order`);
    for (const outcome of outcomes) seen.add(outcome);
  }
  t.is(seen.size, 2);
  const valueCount = new Set([...model.values()].flatMap((emails) => emails ?? [])).size;
  t.is(await lastingClaimCountOf(client, 'random'), valueCount);
});
