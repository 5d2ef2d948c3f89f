/**
 * Every request option takes effect in every method that accepts it. The tables need a row for each
 * option, so adding an option without a test is a compile error.
 */
import test from 'ava';
import type {
  deleteOptionNames,
  getOptionNames,
  putOptionNames,
  requestOptionNames,
  setOptionNames,
  updateOptionNames,
} from '../../../lib/buckets/options.ts';
import {
  type ClientGet,
  type ClientPut,
  MessageKind,
  requestIn,
} from '../../../lib/core/protocol/messages.ts';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

type Fixture = VirtualFixture;
type Options = Readonly<Record<string, unknown>>;

/** Returns the client requests since the last `forget`, without trace and routing wrappers. */
function askedOf(fixture: Fixture) {
  const messages = fixture.sent.map(({ message }) => requestIn(message));
  const gets = messages.filter((message) => message.kind === MessageKind.ClientGet);
  const puts = messages.filter((message) => message.kind === MessageKind.ClientPut);
  return { gets: gets as readonly ClientGet[], puts: puts as readonly ClientPut[] };
}

const reads: Readonly<Record<string, (fixture: Fixture, options: Options) => Promise<unknown>>> = {
  get: ({ bucket }, options) => bucket.get('k', options),
  has: ({ bucket }, options) => bucket.has('k', options),
  getMany: ({ bucket }, options) => bucket.getMany(['k'], options),
};

const writes: typeof reads = {
  set: ({ bucket }, options) => bucket.set('k', 'v', options),
  put: ({ bucket }, options) => bucket.put('k', 'v', options),
  delete: ({ bucket }, options) => bucket.delete('k', options),
  update: ({ bucket }, options) => bucket.update('k', () => 'w', options),
};

/** A value for each option, and the message fields that it should set. */
const shared: Readonly<
  Record<
    Exclude<keyof typeof requestOptionNames, 'signal' | 'session' | 'coordinator'>,
    readonly [value: unknown, ofGet: Partial<ClientGet> | null, ofPut: Partial<ClientPut> | null]
  >
> = {
  r: [3, { readQuorum: 3 }, null],
  w: [3, null, { writeQuorum: 3 }],
  pr: [1, { primaryQuorum: 1 }, null],
  pw: [1, null, { primaryQuorum: 1 }],
  dw: [1, null, { durableQuorum: 1 }],
  strict: [true, { isStrict: true }, { isStrict: true }],
  local: [true, { zone: 'zone-1', isStrict: true }, { zone: 'zone-1', isStrict: true }],
  timeoutMs: [1234, { timeoutMs: 1184 }, { timeoutMs: 1184 }],
};

const open = () => new VirtualFixture({ seed: 1, nodes: 5, replication: { n: 3, r: 2, w: 2 } });

for (const [name, [value, ofGet, ofPut]] of Object.entries(shared)) {
  test(`the ${name} option is honored by every bucket read and write method`, async (t) => {
    const fixture = name === 'local' ? new VirtualFixture({ seed: 1, nodes: 5, zones: 1 }) : open();
    await fixture.putEverywhere('k', 'v');
    const matches = (message: object, expected: object) =>
      Object.entries(expected).every(([field, wanted]) => {
        const found = (message as Record<string, unknown>)[field];
        return typeof wanted === 'number'
          ? Math.round(found as number) === wanted
          : found === wanted;
      });
    for (const [method, call] of Object.entries({ ...reads, ...writes })) {
      fixture.forget();
      await fixture.settle(call(fixture, { [name]: value }));
      const { gets, puts } = askedOf(fixture);
      t.true(gets.length + puts.length > 0, method);
      if (method in writes) t.true(puts.length > 0, method);
      if (ofGet !== null)
        t.true(
          gets.every((get) => matches(get, ofGet)),
          method,
        );
      if (ofPut !== null)
        t.true(
          puts.every((put) => matches(put, ofPut)),
          method,
        );
    }
  });
}

test('the signal, session and coordinator options are honored by every bucket read and write method', async (t) => {
  for (const [method, call] of Object.entries({ ...reads, ...writes })) {
    const fixture = open();
    const { cluster } = fixture;
    await fixture.putEverywhere('k', 'v');
    const aborted = call(fixture, { signal: AbortSignal.abort() });
    t.is((await fixture.errorOf(aborted)).code, 'RINGLET_ABORTED', method);

    const session = cluster.session();
    await fixture.settle(call(fixture, { session }));
    t.is(session.keyCount, 1, method);

    fixture.forget();
    await fixture.settle(call(fixture, { coordinator: 'd' }));
    const targets = fixture.sentOf('RoutedRequest').map(({ target }) => target);
    t.true(targets.includes(fixture.nodes[3]!), method);
  }
});

/** Method-specific options, each with a check that it takes effect. */
const others: Readonly<
  Record<
    Exclude<
      | keyof typeof getOptionNames
      | keyof typeof setOptionNames
      | keyof typeof putOptionNames
      | keyof typeof deleteOptionNames
      | keyof typeof updateOptionNames,
      keyof typeof requestOptionNames
    >,
    (fixture: Fixture) => Promise<boolean>
  >
> = {
  fanout: async (fixture) => {
    await fixture.settle(fixture.bucket.get('k', { fanout: 'all' }));
    return fixture.sentOf('ReplicaGet').length === 2;
  },
  ttlMs: async (fixture) => {
    const { bucket, cluster } = fixture;
    const { context } = await fixture.settle(bucket.get('k'));
    const calls: (() => Promise<unknown>)[] = [
      () => bucket.put('k', 'v', { ttlMs: 50, context }),
      () => bucket.set('k', 'v', { ttlMs: 50 }),
      () => bucket.update('k', () => 'v', { ttlMs: 50 }),
    ];
    for (const call of calls) {
      await fixture.settle(call());
      await cluster.run(100);
      if (await fixture.settle(bucket.has('k'))) return false;
    }
    return true;
  },
  context: async (fixture) => {
    const { bucket } = fixture;
    const { context } = await fixture.settle(bucket.get('k'));
    await fixture.settle(bucket.put('k', 'next', { context }));
    return (await fixture.settle(bucket.get('k'))).siblings.length === 1;
  },
  ifContext: async (fixture) => {
    const { bucket } = fixture;
    const { context: ifContext } = await fixture.settle(bucket.get('k'));
    await fixture.settle(bucket.set('k', 'other'));
    const errors = [
      await fixture.errorOf(bucket.put('k', 'v', { ifContext })),
      await fixture.errorOf(bucket.delete('k', { ifContext })),
    ];
    return errors.every(({ code }) => code === 'RINGLET_CONTEXT_STALE');
  },
  retries: async (fixture) => {
    for (const id of ['a', 'b', 'c', 'd', 'e']) fixture.cluster.node(id).crash();
    const update = fixture.bucket.update('k', () => 'w', { retries: 1000 });
    await fixture.cluster.run(200);
    for (const id of ['a', 'b', 'c', 'd', 'e']) fixture.cluster.node(id).restart();
    await fixture.settle(update);
    return (await fixture.settle(fixture.bucket.get('k'))).value === 'w';
  },
  idempotent: async (fixture) => {
    const { bucket, cluster } = fixture;
    const isDone = async (idempotent: boolean) => {
      // The first attempt is stored, but its acknowledgments are dropped.
      const rule = { kinds: ['ReplicaPutReply'] } as const;
      const unblock = await cluster.network.rule('lost', rule, { type: 'drop' });
      const options = { retries: 9, timeoutMs: 300, idempotent };
      const update = bucket
        .update('k', () => 'w', options)
        .then(
          () => true,
          () => false,
        );
      await cluster.run(350);
      await unblock();
      return fixture.settle(update);
    };
    return !(await isDone(false)) && (await isDone(true));
  },
};

for (const [name, check] of Object.entries(others)) {
  test(`the ${name} option takes effect in bucket requests`, async (t) => {
    const fixture = open();
    await fixture.putEverywhere('k', 'v');
    fixture.forget();
    t.true(await check(fixture));
  });
}
