/** The calls that a client in another process makes to the host. */
import test from 'ava';
import { Cluster, json } from '../../../lib/index.ts';
import { ItemLink } from '../../../workers/transport/item-link.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

type Row = { n: number; m: number };
const rows = Array.from({ length: 30 }, (_, n) => [`k${10 + n}`, { n, m: -n || 0 }] as const);

/** Returns the methods that a client calls or serves during some work. */
async function callsOf(work: () => Promise<unknown>): Promise<string[]> {
  const { postMessage } = ItemLink.prototype;
  const methods: string[] = [];
  ItemLink.prototype.postMessage = function (message) {
    if ('method' in message && !/Stamp|Cache/.test(message.method))
      methods.push(message.method.replace(/.*\./, ''));
    postMessage.call(this, message);
  };
  try {
    await work();
    return methods;
  } finally {
    ItemLink.prototype.postMessage = postMessage;
  }
}

test.serial(
  'each read is one call, a commit carries its writes, and a redefined index is noticed',
  async (t) => {
    const options = {
      nodes: 1,
      threads: 0,
      shared: true,
      dataDir: temporaryFolder(t),
      requestTimeoutMs: 60_000,
    };
    const host = await SharedProcess.start(t, options);
    const cluster = await Cluster.open({ ...options, host: false });
    t.teardown(() => cluster.close());
    const map = cluster.map<Row>('rows', { indexes: { n: 'n' } });
    await map.setMany(rows);
    await map.count({ index: 'n' });
    const screen = async (own: Pick<typeof map, 'first' | 'page' | 'getMany' | 'count'>) => {
      t.is((await own.first({ index: 'n', equals: 3 }))?.key, 'k13');
      t.is((await own.page({ index: 'n', limit: 20 })).items.length, 20);
      t.is((await own.page({ offset: 5, limit: 20 })).items[0]!.key, 'k15');
      t.is((await own.getMany(['k10', 'k11']))[1]!.n, 1);
      t.deepEqual([await own.count(), await own.count({ index: 'n' })], [30, 30]);
    };
    const lists = ['list', 'list', 'list'];
    const getCount = cluster.latencies().get.count;
    t.deepEqual(await callsOf(() => screen(map)), [...lists, 'readMany', 'count', 'count']);
    // The page of the index reads one further item, to find out whether it is the last page.
    t.is(cluster.latencies().get.count - getCount, 1 + 21 + 2);
    t.deepEqual(await callsOf(() => cluster.snapshot((view) => screen(view.map(map)))), [
      'openSnapshot',
      ...lists,
      'readSnapshot',
      'countItems',
      'countEntries',
      'close',
    ]);
    const write = (own: typeof map) =>
      cluster.transaction((tx) => tx.map(own).set('k39', { n: 29, m: -99 }));
    t.deepEqual(await callsOf(() => write(map)), ['openSnapshot', 'commit']);

    const { encode, decode } = json<Row>();
    const custom = cluster.map<Row>('custom', {
      codec: { name: 'own', encode, decode },
      indexes: { n: 'n' },
    });
    await custom.set('k39', { n: 1, m: 1 });
    await custom.count({ index: 'n' });
    t.deepEqual(await callsOf(() => write(custom)), [
      'openSnapshot',
      'commit',
      'readIndexed',
      'readIndexed',
    ]);
    t.is((await custom.first({ index: 'n', equals: 29 }))?.key, 'k39');

    const redefine = (field: string) =>
      host.call(async (own, field) => {
        await own.map('rows').removeIndex('n');
        await own.map('rows', { indexes: { n: field } }).count({ index: 'n' });
      }, field);
    await redefine('n');
    t.is((await map.first({ index: 'n' }))?.key, 'k10');
    await redefine('n');
    t.is(await map.count({ index: 'n' }), 30);
    await redefine('m');
    await t.throwsAsync(map.keys({ index: 'n' }).next(), { message: /was redefined/ });
  },
);
