/** The shop benchmark runs on a few orders, and detects wrong results. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { rows as shopRows } from '../../bench/shop/catalog.ts';
import { createCheckout, fail, folder, run } from './scripts.ts';

const smallShop = ['--orders', '30', '--scale', '0.04', '--trials', '1', '--json'];

test.serial(
  'the shop gets the results of SQLite in every row, and profiles its threads',
  async (t) => {
    const profiles = path.join(folder, 'profiles');
    const result = JSON.parse(await run('run.ts', 'shop', ...smallShop, '--profile', profiles));
    t.like(result, { orders: 30, productsMax: 1110 });
    t.deepEqual(
      Object.keys(result.cpuMs),
      Object.keys(shopRows).filter((name) => name !== 'contents'),
    );
    t.true(result.peakMiB.contents.Ringlet[0] > 0 && result.diskMiB.backup.SQLite[0] > 0);
    for (const thread of ['main', 'worker-1']) {
      t.true(fs.existsSync(path.join(profiles, `load.${thread}.cpuprofile`)), thread);
    }
  },
);

test.serial('a wrong stock level fails the shop', async (t) => {
  const checkout = createCheckout(`
    if (given[0] === 'stock') {
      const setMany = store.setMany.bind(store);
      store.setMany = ([[sku, level], ...rest]) => setMany([[sku, level - 1], ...rest]);
    }`);
  const options = ['--checkout', checkout, '--only', 'contents', ...smallShop];
  const { code, stderr } = await fail('shop/main.ts', ...options);
  t.is(code, 1);
  t.regex(stderr, /In the row contents, .*checkout-\w+ returned .*, but SQLite returned/);
});
