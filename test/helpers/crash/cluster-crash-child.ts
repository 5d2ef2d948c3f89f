/**
 * A process that writes to a cluster until it is killed. Its arguments are the run number, the
 * number of keys, the task, and the cluster options as JSON. The task is one of:
 *
 * - `once`: writes each key once, to all of its replicas.
 * - `on`: writes continuously.
 * - a node's ID: kills that node, and then writes continuously.
 * - `OLD>NEW`: replaces a node while writing continuously.
 *
 * The process prints `open` when the cluster is open, `try ID KEY SEEN...` before each write,
 * `stored ID` or `refused ID` after it, and `done` when each key has been written once.
 */
import { type Bucket, Cluster, type ClusterOptions, string } from '../../../lib/index.ts';
import { loggedWrite, type WriteListener } from './logged-write.ts';
import { printLine as print } from './print-line.ts';

const WRITER_COUNT = 16;

const [run, keyCountText, task, optionsText] = process.argv.slice(2) as [
  string,
  string,
  string,
  string,
];
const keyCount = Number(keyCountText);
const printer: WriteListener = {
  try: (id, key, seen) => print(`try ${id} ${key} ${seen.join(' ')}`),
  end: (id, outcome) => print(`${outcome} ${id}`),
};
const cluster = await Cluster.open(JSON.parse(optionsText) as ClusterOptions);
const bucket = cluster.bucket('b', { codec: string });
const [old, joining] = task.split('>');
if (joining !== undefined) await cluster.plan().replace(old!, joining).commit();
else if (task !== 'once' && task !== 'on') await cluster.node(task).kill();
print('open');
let writeCount = 0;
const writers = Array.from({ length: WRITER_COUNT }, (_, index) => writeKeys(bucket, index));
await Promise.all(writers);
// The cluster stays open, because the parent will kill this process.
print('done');

/** Writes the subset of the keys that belongs to one writer. */
async function writeKeys(bucket: Bucket<string>, first: number): Promise<void> {
  for (;;) {
    for (let index = first; index < keyCount; index += WRITER_COUNT) {
      while (!(await write(bucket, `key${index}`)) && task === 'once');
    }
    if (task === 'once') return;
  }
}

/** Writes one key. Returns `false` if the write failed, which can happen when a node is killed. */
async function write(bucket: Bucket<string>, key: string): Promise<boolean> {
  const id = `${run}.${writeCount++}`;
  const size = 40 + (writeCount % 10) * 50;
  const options = task === 'once' ? { size, w: 3 } : { size };
  return (await loggedWrite(bucket, printer, key, id, options)) === 'stored';
}
