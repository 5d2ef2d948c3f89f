/** Tests the items of a table over a mock map whose writes the test completes. */
import test from 'ava';
import { TableItems } from '../../../lib/emulators/dynamo/tables/table-items.ts';
import { atOnce } from '../../helpers/runner/ask-until.ts';

test("DynamoDB: a table's change log starts only after all earlier in-flight writes have completed", async (t) => {
  const ends: (() => void)[] = [];
  const map = { set: () => new Promise<void>((end) => ends.push(end)) };
  const items = new TableItems({ cluster: { map: () => map }, lagMs: () => 0 } as never, '', false);
  await items.startLog({} as never);
  for (const round of [1, 2]) {
    items.stopLog();
    const put = (id: string) => items.put({ partition: Buffer.from(id), sort: null }, {});
    const [first] = [put('a'), put('b')];
    let hasBegun = false;
    const beginning = items.startLog({} as never).then(() => {
      hasBegun = true;
    });
    ends.shift()!();
    await first;
    await new Promise(setImmediate);
    t.false(hasBegun, `round ${round}`);
    ends.shift()!();
    await beginning;
  }
});

test("DynamoDB: failed writes do not delay the start of a table's change log", async (t) => {
  const fail = () => Promise.reject(new Error('no quorum'));
  const cluster = { map: () => ({ set: fail }), transaction: fail };
  const items = new TableItems({ cluster, lagMs: () => 0 } as never, '', false);
  const key = { partition: Buffer.from('a'), sort: null };
  await t.throwsAsync(items.put(key, {}), { message: 'no quorum' });
  await t.throwsAsync(
    items.change(key, () => ({})),
    { message: 'no quorum' },
  );
  await t.notThrowsAsync(atOnce(items.startLog({} as never)));
});
