/** `--partitions` sets the size of the ring that `ringlet start` and `ringlet serve` create. */
import { Cluster } from '../../lib/index.ts';
import { runCommand } from '../helpers/command/command.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

for (const command of ['start', 'serve']) {
  test(`\`ringlet ${command} --partitions\` applies to a new cluster only`, async (t) => {
    const dataDir = quickFolder(t);
    const args = [command, '--data', dataDir, ...'--port 0 --nodes 3 --threads 0'.split(' ')];
    const run = (count: string) =>
      runCommand([...args, '--partitions', count], {
        input: '',
        signalAfter: { text: 'Press Ctrl-C', signal: 'SIGTERM' },
      });
    t.like(await run('16'), { status: 0 });
    t.regex((await run('64')).stderr, /`partitions` set to 16, but the options specify 64/);
    await using cluster = await Cluster.open({ dataDir, threads: 0 });
    t.is(cluster.config.partitions, 16);
  });
}
