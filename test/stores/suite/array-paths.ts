/** Tests indexes whose paths lead through arrays. */
import { listOf } from '../../helpers/runner/list-of.ts';
import type { Suite } from './fixture.ts';

interface Order {
  lines: { sku: string; count?: number }[];
}

interface User {
  emails: { address: string; isVerified?: boolean }[];
}

export function testArrayPaths(test: Suite): void {
  test('a path through an array indexes each element, and follows its changes', async (t, stores) => {
    const { one, other, name } = stores;
    const orders = one
      .map<Order>(name)
      .withIndexes({ bySku: 'lines.sku', byLine: ['lines.sku', 'lines.count'] });
    const keysOf = (index: 'bySku' | 'byLine', ...equals: (string | number)[]) =>
      listOf(orders.keys({ index, equals }));
    await orders.set('o1', {
      lines: [
        { sku: 'tea', count: 1 },
        { sku: 'cup', count: 2 },
      ],
    });
    await orders.set('o2', { lines: [{ sku: 'tea', count: 2 }, { sku: 'tea' }] });
    t.deepEqual(await keysOf('bySku', 'tea'), ['o1', 'o2']);
    t.is(await orders.count({ index: 'bySku', anyOf: ['tea', 'cup'] }), 2);
    t.deepEqual(await keysOf('byLine', 'tea', 2), ['o2']);
    await other.map<Order>(name).update('o1', (order) => ({ lines: order!.lines.slice(1) }));
    t.deepEqual([await keysOf('bySku', 'tea'), await keysOf('bySku', 'cup')], [['o2'], ['o1']]);
  });

  test.needing('transactions')(
    'a folded, partial and unique index applies to each element of an array',
    async (t, { one, name }) => {
      const users = one.map<User>(name).withIndexes({
        byEmail: {
          fields: { path: 'emails.address', fold: 'case' },
          where: { 'emails.isVerified': true },
          unique: true,
        },
      });
      const verified = (address: string) => ({ address, isVerified: true });
      await users.set('ann', { emails: [verified('A'), verified('a'), { address: 'b' }] });
      await users.set('bob', { emails: [verified('B'), { address: 'a' }] });
      await t.throwsAsync(users.set('eve', { emails: [verified('e'), verified('a')] }), {
        code: 'RINGLET_UNIQUE_VIOLATION',
      });
      t.is((await users.first({ index: 'byEmail', equals: 'b' }))?.key, 'bob');
    },
  );
}
