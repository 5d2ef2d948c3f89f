/** Tests that the limit of an abstract-level iterator also limits what it requests from the nodes. */
import test from 'ava';
import { RingletLevel } from '../../../lib/adapters/level.ts';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';

const keys = keysUpTo(200);

for (const inMap of [true, false]) {
  const open = async () => {
    const fixture = await ReadFixture.open();
    const db = new RingletLevel(fixture.cluster, 'db', { inMap });
    await fixture.replicate([db.batch(keys.map((key) => ({ type: 'put', key, value: '' })))]);
    return { fixture, db };
  };

  test(`with inMap: ${inMap}, an iterator requests little more than its limit, also after a seek`, async (t) => {
    const { fixture, db } = await open();
    for (const [reverse, target, expected] of [
      [false, null, [0, 1, 2]],
      [true, null, [199, 198, 197]],
      [false, 100, [100, 101, 102]],
      [true, 100, [100, 99, 98]],
    ] as const) {
      const { result, requests } = await fixture.measure(() => {
        const iterator = db.iterator({ limit: 3, reverse });
        if (target !== null) iterator.seek(keys[target]!);
        return iterator.all();
      });
      t.deepEqual(
        result.map(([key]) => key),
        expected.map((at) => keys[at]),
      );
      const counts = requests.flatMap(({ message }) =>
        message.kind === MessageKind.NodeRead && message.range !== null
          ? [message.range.countMax]
          : [],
      );
      t.true(
        counts.length > 0 && Math.max(...counts) <= 16,
        `The nodes were asked for ${counts} rows.`,
      );
    }
  });

  test(`with inMap: ${inMap}, a limit above 2^53 selects all entries`, async (t) => {
    const { fixture, db } = await open();
    const options = { limit: Number.MAX_VALUE };
    t.deepEqual(await fixture.settle(db.keys(options).all()), keys);
    await fixture.settle(db.clear(options));
    t.deepEqual(await fixture.settle(db.keys().all()), []);
  });
}
