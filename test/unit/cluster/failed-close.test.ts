/** A node reads its store while it closes, which fails if the store's files are corrupt. */
import test from 'ava';
import { Node } from '../../../actors/node.ts';
import { openCluster } from '../../faults/damage/items.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

test.serial('a node that fails to close still releases its store', async (t) => {
  const options = { dataDir: quickFolder(t), nodes: 1, seed: 1, partitions: 8 };
  const cluster = await openCluster(options);
  await cluster.map('items').set('k', 'v');
  const { close } = Node.prototype;
  Node.prototype.close = () => {
    throw new Error('the read failed');
  };
  try {
    await t.throwsAsync(cluster.close(), { message: /the read failed/ });
  } finally {
    Node.prototype.close = close;
  }
  await using reopened = await openCluster(options);
  t.is(await reopened.map('items').get('k'), 'v');
});
