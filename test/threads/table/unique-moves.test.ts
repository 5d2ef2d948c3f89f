/** Tests that a map migration carries unique indexes, in whatever order it copies the items. */
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { MapMove } from '../../../lib/dynamodb/move/map-move.ts';
import { moveMaps } from '../../../lib/dynamodb/move/move-maps.ts';
import { WrittenItems } from '../../../lib/dynamodb/move/written-items.ts';
import { Cluster, type MapStore } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

const code = 'RINGLET_UNIQUE_VIOLATION';
const indexes = { email: { fields: 'email', unique: true } };
let tableCount = 0;

async function routeOf(t: ExecutionContext, target: string) {
  const cluster = await Cluster.open({ nodes: 1, threads: 1, durability: 'memory' });
  const table = await storeOn(server, `moved-${tableCount++}`);
  const [from, to]: [MapStore, MapStore] = target === 'table' ? [cluster, table] : [table, cluster];
  const writtenItems = new WrittenItems(path.join(quickFolder(t), 'items'), false);
  t.teardown(async () => {
    writtenItems[Symbol.dispose]();
    await Promise.all([cluster.close(), table.close()]);
  });
  const remarks: string[] = [];
  const context = {
    stores: () => ({ from, to }),
    writtenItems,
    isReplacing: false,
    remark: (line: string) => void remarks.push(line),
    onUnwatched: t.fail,
  };
  const move = async (isReplacing = false) => {
    const idle = async () => {};
    const steps = {
      prepare: idle,
      begin: idle,
      onStep: idle,
      signal: new AbortController().signal,
    };
    return (await moveMaps({ ...context, ...steps, isReplacing, names: null, quietMs: 0 }))[0]!;
  };
  return { from, to, context, remarks, move };
}

const complete = { differences: [], missingSettings: [], missingConstraints: [] };

for (const target of ['table', 'cluster']) {
  test(`to a ${target}: values are swapped and reused before a migration resumes, and while it runs`, async (t) => {
    const { from, to, context, remarks, move } = await routeOf(t, target);
    const users = from.map('users', { indexes });
    const keys = ['a', 'b', 'c'];
    const rotate = () =>
      from.transaction(
        keys.map((key) => [users, key] as const),
        ([a, b, c]) => [b, c, a],
      );
    await users.setMany([...keys, 'z'].map((key) => [key, { email: key }]));
    await move();
    await rotate();
    await users.delete('z');
    await users.set('d', { email: 'z' });
    t.like(await move(), { ...complete, itemCount: 4 });

    const running = new MapMove('users', context);
    t.teardown(() => running.close());
    await running.catchUp();
    await rotate();
    await askUntil(async () => {
      await running.catchUp();
      return (
        JSON.stringify(await to.map('users').getMany(keys)) ===
        JSON.stringify(await users.getMany(keys))
      );
    });
    t.deepEqual(remarks, []);
    await t.throwsAsync(to.map('users').set('e', { email: 'z' }), { code });
  });

  test(`to a ${target}: the unique index of an empty map is migrated`, async (t) => {
    const { from, to, move } = await routeOf(t, target);
    await from.map('users', { indexes }).indexNames();
    t.like(await move(), { ...complete, itemCount: 0 });
    await to.map('users').set('a', { email: 'same' });
    await t.throwsAsync(to.map('users').set('b', { email: 'same' }), { code });
  });

  test(`to a ${target}: a failed unique index arrives with its duplicates, and rejects new ones`, async (t) => {
    const { from, to, move } = await routeOf(t, target);
    await from.map('users').setMany(['a', 'b'].map((key) => [key, { email: 'same' }]));
    await t.throwsAsync(from.map('users', { indexes }).count({ index: 'email' }), { code });
    t.like(await move(), { ...complete, itemCount: 2 });
    await t.throwsAsync(to.map('users').set('c', { email: 'same' }), { code });
  });

  test(`to a ${target}: an index of the same name becomes unique, although it has duplicates to replace`, async (t) => {
    const { from, to, move } = await routeOf(t, target);
    const keys = ['a', 'b'];
    await from.map('users', { indexes }).setMany(keys.map((key) => [key, { email: key }]));
    const old = to.map('users', { indexes: { email: 'email' } });
    await old.setMany([...keys, 'c'].map((key) => [key, { email: 'b' }]));
    t.like(await move(true), complete);
    t.is(await old.count({ index: 'email' }), 2);
    await t.throwsAsync(old.set('c', { email: 'a' }), { code });
  });
}

test("the duplicates that the target's own unique index rejects are reported", async (t) => {
  const { from, to, move } = await routeOf(t, 'table');
  await to.map('users', { indexes }).indexNames();
  await from.map('users').setMany(['a', 'b'].map((key) => [key, { email: 'same' }]));
  const { differences } = await move();
  t.is(differences.length, 1);
  t.regex(differences[0]!.refusal!, /unique index "email"/);
});
