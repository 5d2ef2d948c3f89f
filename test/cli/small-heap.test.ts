/** Under a 256 MB heap, oversized and deeply nested input is rejected, and large files are streamed. */
import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const LIB = new URL('../../lib/', import.meta.url);
const MAIN = fileURLToPath(new URL('cli/main.ts', LIB));

/** Runs Node.js in a new directory. The input is both its stdin and the file `input`. */
function run(
  t: ExecutionContext,
  args: readonly string[],
  input: string,
): SpawnSyncReturns<string> {
  const cwd = quickFolder(t);
  fs.writeFileSync(path.join(cwd, 'input'), input);
  return spawnSync(process.execPath, ['--max-old-space-size=256', ...args], {
    cwd,
    input,
    encoding: 'utf8',
  });
}

const deep = (depth = 6e6): string => '['.repeat(depth) + ']'.repeat(depth);
const wide = (count = 5e6): string => `[${'{},'.repeat(count)}0]`;
const line = (json: string): string => `{"map":"m","key":"k","json":${json}}`;

const IMPORT = 'import data input --nodes 1';
const rejected: [title: string, command: string, input: () => string, message: RegExp][] = [
  ['a deep line', IMPORT, () => line(deep()), /Line 1: .* nested deeper/],
  ['an oversized value', IMPORT, () => line(wide()), /valueBytesMax/],
  ['many nested arrays', IMPORT, () => line(`[${`${deep(50)},`.repeat(1e5)}0]`), /heap limit/],
  [
    'a deep item',
    'import data input --table abc --keys id',
    () => `{"Item":{"id":${'{"L":['.repeat(1e5)}${']}'.repeat(1e5)}}}`,
    /nested more deeply/,
  ],
  ['a deep baseline', 'bench --baseline input', deep, /nested deeper/],
  [
    'a baseline of empty lines',
    'bench --baseline input',
    () => '\n'.repeat(2e7),
    /the file is empty/,
  ],
  ['a wide baseline', 'try --baseline input -- node -v', wide, /too large/],
  [
    'a deep value',
    'start --nodes 1 --durability memory --map m',
    () => `set k ${deep()}`,
    /nested deeper/,
  ],
];

for (const [title, command, input, message] of rejected) {
  const args = command.split(' ');
  test.serial(`${args[0]} rejects ${title}`, (t) => {
    const { status, stdout, stderr } = run(t, [MAIN, ...args], input());
    t.regex(stdout.slice(-1000) + stderr.slice(-1000), message);
    t.true(status === 1 || status === 2, `status ${status}`);
  });
}

test.serial('writes reject values of 400 MB', (t) => {
  const program = `
    import { promisify } from 'node:util';
    import { Cluster, json, string } from '${LIB}index.ts';
    import { JobQueue } from '${LIB}adapters/jobs.ts';
    import { SessionStore } from '${LIB}adapters/session.ts';
    import { structured } from '${LIB}adapters/structured.ts';
    const cluster = await Cluster.open({ nodes: 1, durability: 'memory' });
    const text = 'x'.repeat(4e8);
    const rows = Array(40_000).fill({ text: 'x'.repeat(10_000) });
    const numbers = Array(20_000).fill(Array(1000).fill(Math.PI));
    const sessions = new SessionStore(cluster);
    const writes = [
      ...[string, json(), structured()].map((codec) => () => cluster.map(codec.name, { codec }).set('k', text)),
      ...[rows, numbers].map((value) => () => cluster.map('m').set('k', value)),
      () => cluster.bucket('b', { codec: structured() }).set('k', rows.map((row) => ({ ...row }))),
      () => new JobQueue(cluster, 'q').add({ text }),
      () => promisify(sessions.set).call(sessions, 'k', { cookie: {}, text }),
    ];
    for (const write of writes) await write().catch((error) => console.log(error.code));
    await cluster.close();`;
  const file = path.join(quickFolder(t), 'program.mjs');
  fs.writeFileSync(file, program);
  const { stdout, stderr } = run(t, [file], '');
  t.is(stdout, 'RINGLET_VALUE_TOO_LARGE\n'.repeat(8), stderr);
});
