/** `--threads 0` runs the nodes on the main thread. */
import test from 'ava';
import { runBriefly } from '../helpers/command/command.ts';

const BENCH = ['bench', '--records', '20', '-p', 'operationcount=42', '--durability', 'memory'];

test.serial('bench accepts --threads 0', async (t) => {
  const { status, stdout, stderr } = await runBriefly([...BENCH, '--threads', '0', '--json']);
  t.is(status, 0, stderr);
  t.like(JSON.parse(stdout), { errors: 0, settings: { threads: 0 } });
});

test.serial('bench compares the main thread with a worker thread', async (t) => {
  const { status, stdout, stderr } = await runBriefly([
    ...BENCH,
    '--compare',
    'threads=0 threads=1',
  ]);
  t.is(status, 0, stderr);
  t.regex(stdout, /threads=0/);
});
