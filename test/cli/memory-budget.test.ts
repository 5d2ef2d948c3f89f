/** Tests that `--memory-budget` reaches the cluster on each path by which a command opens one. */
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { runCommand } from '../helpers/command/command.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

test('a command rejects a budget that is too small, and names the minimum', async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'target')];
  await (await Cluster.open({ dataDir, nodes: 3, threads: 0 })).close();
  for (const args of [
    ['start', '--port', '0'],
    ['serve', '--port', '0'],
    ['backup', dataDir, target],
    ['move', '--maps', '--from', dataDir, '--to', target, '--progress', `${target}.json`],
  ]) {
    const { status, stderr } = await runCommand([...args, '--memory-budget', '1MiB']);
    t.is(status, 2, args[0]);
    t.regex(stderr, /budget is 1048576 bytes, but the minimum is \d+ bytes \(120 MiB\)/);
  }
});
