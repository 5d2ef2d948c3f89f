/** A node can run into a corrupt page in its first turn, before `Cluster.open` has resolved. */
import fs from 'node:fs';
import test from 'ava';
import { openCluster } from '../../faults/damage/items.ts';
import { StoreLayout } from '../../faults/damage/store-layout.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test('a single node salvages corruption that it finds while the cluster opens', async (t) => {
  const options = { dataDir: quickFolder(t), nodes: 1, seed: 1, partitions: 8 };
  {
    await using cluster = await openCluster(options);
    await cluster.map('items').setMany(Array.from({ length: 500 }, (_, id) => [`${id}`, id]));
  }
  const layout = new StoreLayout(options.dataDir, 'a');
  const bytes = fs.readFileSync(layout.file);
  for (const [page, { place }] of layout.pages.roles) {
    const { start, end } = layout.extentOf(page);
    if (place === 'key leaf page') bytes.fill(0, start, end);
  }
  fs.writeFileSync(layout.file, bytes);

  await using cluster = await openCluster(options);
  const event = await askUntil(() => cluster.events.recent.find(({ type }) => type === 'store'));
  t.like(event, { status: 'salvaged' });
});
