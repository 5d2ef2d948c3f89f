/** Tests that no cursor reveals its position, and that another client of the store accepts it. */
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { type Suite, upTo } from './fixture.ts';

function reveals(cursor: string | null): boolean {
  return cursor!.split('.').some((part) => Buffer.from(part, 'base64url').includes('secret'));
}

export function testSecretCursors(test: Suite): void {
  test('the cursors of maps, indexes, bulk updates and jobs are encrypted', async (t, stores) => {
    const { one, other, name } = stores;
    const map = one.map<{ word: string }>(name, { indexes: { word: 'word' } });
    await map.setMany(upTo(3).map((at) => [`secret ${at}`, { word: `secret ${at}` }] as const));
    for (const query of [{}, { reverse: true }, { index: 'word' }]) {
      const { cursor } = await map.page({ ...query, limit: 1 });
      t.false(reveals(cursor));
      t.is((await other.map(name).page({ ...query, limit: 1 })).cursor, cursor);
      t.is((await other.map(name).page({ ...query, cursor })).items[0]!.key, 'secret 1');
    }

    const cursors: (string | null)[] = [];
    await map.updateMany(() => undefined, {
      onProgress: ({ cursor }) => void cursors.push(cursor),
    });
    t.false(reveals(cursors[0]!));
    t.is((await other.map(name).updateMany(() => undefined, { cursor: cursors[0] })).skipped, 0);

    const queue = new JobQueue<number>(one, `${name} jobs`);
    for (const at of upTo(2)) await queue.add(at, { id: `secret ${at}` });
    t.false(reveals((await queue.page({ limit: 1 })).cursor));
  });
}
