/**
 * The programs in the documents and in `examples/`, which readers copy. They compile, they run, and
 * they print what the comments behind their `console.log` say.
 */
import { execFile, fork, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import {
  codeBlocks,
  documents,
  programOf,
  promisedLines,
} from '../../helpers/project/documents.ts';
import type { ProgramResult } from '../../helpers/project/program-process.ts';
import { projectFolder, readText } from '../../helpers/project/project-files.ts';

/**
 * The languages that code blocks may have. Blocks in other languages might hold programs that no
 * test runs.
 */
const languages = ['ts', 'sh', 'text'];

const withPrograms = documents.filter((name) => programOf(readText(name), {}) !== '');

/** The source file of each entry of the package, by the name that its exports have. */
function entriesIn(folder: string): Record<string, string> {
  return {
    ringlet: `${folder}/lib/index.ts`,
    'ringlet/keyv': `${folder}/lib/adapters/keyv.ts`,
    'ringlet/level': `${folder}/lib/adapters/level.ts`,
    'ringlet/simulator': `${folder}/lib/simulator.ts`,
    'ringlet/opentelemetry': `${folder}/lib/adapters/opentelemetry.ts`,
    'ringlet/jobs': `${folder}/lib/adapters/jobs.ts`,
    'ringlet/dynamodb': `${folder}/lib/table/table-store.ts`,
    'ringlet/structured': `${folder}/lib/adapters/structured.ts`,
    'ringlet/serve': `${folder}/lib/serve/serve.ts`,
    'ringlet/testing': `${folder}/lib/serve/testing.ts`,
    'ringlet/page': `${folder}/lib/page/entry.ts`,
  };
}

test('every program in a document is TypeScript, so that it is run here', (t) => {
  for (const name of documents) {
    const others = codeBlocks(readText(name)).filter(
      ({ language }) => !languages.includes(language),
    );
    t.deepEqual(others, [], name);
  }
});

test('the programs in the documents compile', (t) => {
  const entries = entriesIn(projectFolder.replaceAll('\\', '/').replace(/\/$/, ''));
  const wrong = Object.keys(entries).map((entry) => `import { nothing } from '${entry}';\n`);
  const programs = [
    ...wrong.map((text, index) => [`wrong ${index}`, `\`\`\`ts\n${text}\`\`\`\n`] as const),
    ...withPrograms.map((name) => [name, readText(name)] as const),
  ].map(([name, text]) => [name, programOf(text, entries)] as const);
  const problems = compile(t, new Map(programs));
  const isExpected = (problem: string) => /^wrong \d+: .*no exported member/.test(problem);
  t.is(problems.filter(isExpected).length, wrong.length);
  t.deepEqual(
    problems.filter((problem) => !isExpected(problem)),
    [],
  );
});

/** Compiles programs in an empty folder. @returns the errors */
function compile(t: ExecutionContext, programs: ReadonlyMap<string, string>): string[] {
  const folder = folderWithPackages(t);
  const names = [...programs.keys()];
  for (const [index, text] of [...programs.values()].entries()) {
    fs.writeFileSync(path.join(folder, `${index}.mts`), text);
  }
  const settings = {
    extends: path.join(projectFolder, 'tsconfig.json'),
    compilerOptions: { noUnusedLocals: false, rewriteRelativeImportExtensions: false },
    include: ['*.mts'],
  };
  fs.writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify(settings));
  const compiler = path.join(projectFolder, 'node_modules/typescript-native/bin/tsc');
  const { stdout } = spawnSync(
    process.execPath,
    [compiler, '--project', folder, '--pretty', 'false'],
    {
      cwd: folder,
      encoding: 'utf8',
    },
  );
  const errors = [...stdout.matchAll(/^(?:(\d+)\.mts\(.*?\): )?error (.*)$/gm)];
  return errors.map(([, index, problem]) => `${names[Number(index)]}: ${problem}`).sort();
}

/** Checks that a program printed what its comments promise, in that order. */
function checkOutput(t: ExecutionContext, file: string, stdout: string): void {
  t.log(stdout);
  const promised = promisedLines(fs.readFileSync(file, 'utf8'));
  const printed = stdout.split('\n');
  let place = 0;
  for (const line of promised) {
    const found = printed.indexOf(line, place);
    t.not(found, -1, `${line} was not printed, or too early`);
    place = found + 1;
  }
  t.not(stdout, '');
}

function emptyFolder(t: ExecutionContext): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-examples-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  return folder;
}

function folderWithPackages(t: ExecutionContext): string {
  const folder = emptyFolder(t);
  const packages = 'node_modules';
  fs.symlinkSync(path.join(projectFolder, packages), path.join(folder, packages), 'junction');
  return folder;
}

/** Starting a process takes longer than most of the programs in documents, so they share one. */
const shared = fork(new URL('../../helpers/project/program-process.ts', import.meta.url));

for (const name of withPrograms) {
  test.serial(`the programs in ${name} run`, async (t) => {
    const folder = folderWithPackages(t);
    const file = path.join(folder, 'program.mts');
    const entries = entriesIn(pathToFileURL(projectFolder).href.replace(/\/$/, ''));
    fs.writeFileSync(file, programOf(readText(name), entries));
    shared.send({ file, folder });
    const [{ stdout, error }] = (await once(shared, 'message')) as [ProgramResult];
    t.is(error, null);
    checkOutput(t, file, stdout);
  });
}

test.serial('the programs in the documents leave nothing open', async (t) => {
  shared.disconnect();
  t.deepEqual(await once(shared, 'exit'), [0, null]);
});

const examples = fs.readdirSync(path.join(projectFolder, 'examples'));
for (const name of examples.filter((one) => one.endsWith('.ts'))) {
  test.serial(`examples/${name} runs`, async (t) => {
    const file = path.join(projectFolder, 'examples', name);
    const { stdout } = await promisify(execFile)(process.execPath, [file], { cwd: emptyFolder(t) });
    checkOutput(t, file, stdout);
  });
}
