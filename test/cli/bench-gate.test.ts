/** The script in docs/benchmarking.md repeats a baseline check, but no other kind of failure. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { commandLine } from '../helpers/command/command.ts';
import { codeBlocks } from '../helpers/docs/markdown.ts';
import { readText } from '../helpers/project/project-files.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const BASE =
  "operations: { a: { run: ({ cluster }) => cluster.map('m').getMany([...'abcdefghijkl']) } }";
/** The operation skips its work, which fails the check at any speed. */
const REGRESSED = 'operations: { a: { run() {} } }';
const SHORT = [
  '--durability=memory',
  '--threads=0',
  '--warmup=0',
  '--duration=500ms',
  '--target=10',
];

/** The directory `base` stands in for the base commit, and `npx ringlet` runs the sources. */
const COMMANDS = `git() { tar -c -C ../base .; }; npm() { :; }; npx() { shift; "$node" "$main" "$@"; }`;

/** Runs the gate on a workload with these members. Returns its exit status and its failed results. */
async function runGate(t: ExecutionContext, members: string) {
  const root = quickFolder(t);
  for (const [name, own] of Object.entries({ base: BASE, project: members })) {
    fs.mkdirSync(path.join(root, name));
    fs.writeFileSync(path.join(root, name, 'workload.ts'), `export default { ${own} };`);
  }
  const blocks = codeBlocks(readText('docs/benchmarking.md'));
  const script = blocks.find(({ fence }) => fence === 'sh file=bench-gate.sh')!.text;
  const [node, main] = commandLine([]);
  const child = spawn(
    'bash',
    ['-c', `exec 2>&1\n${COMMANDS}\n${script}`, 'gate', 'HEAD', ...SHORT],
    {
      cwd: path.join(root, 'project'),
      env: { ...process.env, node, main },
    },
  );
  const [output, [status]] = await Promise.all([text(child.stdout), once(child, 'close')]);
  return { status, failures: output.match(/(?<= fail \().*(?=\)$)/gm) ?? output };
}

test.serial("the manual's CI gate fails if a run is too short to judge", async (t) => {
  const { status, failures } = await runGate(t, BASE);
  t.is(status, 1);
  t.regex(failures.at(-1)!, /too few samples/);
});

test.serial("the manual's CI gate confirms a regression with three pairs of runs", async (t) => {
  t.deepEqual(await runGate(t, REGRESSED), { status: 1, failures: Array(3).fill('baseline') });
});

test.serial("the manual's CI gate does not repeat a failed verification", async (t) => {
  t.deepEqual(await runGate(t, `${REGRESSED}, verify: () => false`), {
    status: 1,
    failures: ['baseline, verification'],
  });
});
