/**
 * The entry point of a batch (see `batch.ts`), which loads several test files into one process. Their
 * tests run serially, so that no test is slowed down by another. The `before` hooks of all files run
 * before the first test, and the `after` hooks run after the last.
 *
 * Invariant: every test restores the process's global state. A test that does not restore it fails,
 * instead of breaking a later test.
 */
import { registerHooks } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { CpuMeter } from '../checks/cpu-time.ts';
import { projectFolder } from '../helpers/project/project-files.ts';
import { type Batch, isSelected, type TestSelection } from './batch.ts';
import { type Declaration, declarations } from './noted-ava.ts';

type Chain = ((...given: unknown[]) => void) & { readonly [modifier: string]: Chain };

const { selections, isIsolated } = JSON.parse(process.env.RINGLET_BATCH!) as Batch;
delete process.env.RINGLET_BATCH;

const url = new URL('./noted-ava.ts', import.meta.url).href;
registerHooks({
  resolve: (name, context, next) =>
    name === 'ava' ? { url, shortCircuit: true } : next(name, context),
});

const declaredByFile = new Map<string, Declaration[]>();
for (const file of new Set(selections.map(({ file }) => file))) {
  await import(pathToFileURL(path.resolve(projectFolder, file)).href);
  if (declarations.length === 0) throw new Error(`${file} has declared no test`);
  declaredByFile.set(file, declarations.splice(0));
}

const meter = new CpuMeter();
/** The name of each test's selection, by the test's full title. */
const owners = new Map<string, string>();
for (const [file, declared] of declaredByFile) declareFile(file, declared);

// This test also keeps AVA from rejecting a batch whose tests are all in other tiers.
test.serial('each selected title matches a test', (t) => {
  const unmatched = selections.flatMap(({ file, titles = [] }) =>
    titles
      .filter((part) => !declaredByFile.get(file)!.some((one) => titleOf(one).includes(part)))
      .map((part) => `${file}: ${part}`),
  );
  t.deepEqual(unmatched, []);
});
measureSelections();
if (!isIsolated) {
  checkProcessState();
  // Without this timer, a test that awaits an unreferenced timer would pass only if another file of
  // its batch happened to keep the event loop alive.
  const keepAlive = setInterval(() => {}, 60_000);
  test.after.always(() => clearInterval(keepAlive));
}

function declareFile(file: string, declared: readonly Declaration[]): void {
  const own = selections.filter((selection) => selection.file === file);
  // A file's serial tests run first, as they would if AVA ran the file in its own process.
  const rank = ({ modifiers }: Declaration) => (modifiers.includes('serial') ? 0 : 1);
  for (const one of isIsolated ? declared : declared.toSorted((a, b) => rank(a) - rank(b))) {
    // `test.only` would silently disable the tests of all other files.
    if (one.modifiers.includes('only')) throw new Error(`${file} uses test.only`);
    const isHook = one.modifiers.some((name) => /^(before|after)/.test(name));
    const selection = own.find((candidate) => isHook || isSelected(candidate, titleOf(one)));
    if (selection !== undefined) declare(selection, one);
  }
  if (declared.some(({ modifiers }) => modifiers.includes('before'))) {
    test.serial.before(() => meter.charge(own[0]!.name));
  }
}

function titleOf({ given: [title] }: Declaration): string {
  return typeof title === 'string' ? title : '';
}

function declare({ name, file }: TestSelection, { modifiers, given }: Declaration): void {
  const names = isIsolated ? modifiers : [...new Set(['serial', ...modifiers])];
  const chain = names.reduce((before, modifier) => before[modifier]!, test as unknown as Chain);
  const [title, ...rest] = given;
  if (typeof title !== 'string') return chain(...given);
  const fullTitle = `${file.replace(/^test\/|\.test\.ts$/g, '')} › ${title}`;
  owners.set(fullTitle, name);
  chain(fullTitle, ...rest);
}

/** Reports the CPU time of a selection when the first test of another one starts. */
function measureSelections(): void {
  let current: string | undefined;
  test.serial.beforeEach('measure', (t) => {
    const next = owners.get(t.title.slice('measure for '.length)) ?? current;
    if (current !== undefined && next !== current) meter.charge(current);
    current = next;
  });
  test.serial.after(() => {
    if (current !== undefined) meter.charge(current);
  });
}

function checkProcessState(): void {
  let found = processState();
  test.afterEach.always('the test restores the global state of the process', (t) => {
    const before = found;
    found = processState();
    t.deepEqual(found, before);
  });
}

/** Returns the process-wide state that later tests would inherit. */
function processState(): Record<string, unknown> {
  return {
    priority: os.getPriority(),
    folder: process.cwd(),
    stackTraceLimit: Error.stackTraceLimit,
  };
}
