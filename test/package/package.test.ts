/**
 * Builds and packs the package once, and checks that ES modules and CommonJS can use it, that its
 * types compile, and that its exports match the API records. These tests need no network. `npm run
 * verify -- package` checks more, with npm and on other Node.js versions.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import ts from 'typescript';
import { readText } from '../helpers/project/project-files.ts';
import { describeSurfaces } from './api.ts';
import { moduleChecks, publintCheck, typeCheck } from './checks.ts';
import { obtainTarball, unpackPackage } from './packed.ts';
import { createRun } from './run.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-package-'));
const consumer = path.join(folder, 'consumer');
const installed = path.join(consumer, 'node_modules/ringlet');
const run = createRun(consumer);
let tarball: string;

test.before(async () => {
  tarball = await obtainTarball(folder, { isQuick: true });
  await unpackPackage(tarball, consumer, run);
});

test.after.always(() => fs.rmSync(folder, { recursive: true, force: true }));

// The checks run serially, because the first one compiles the programs that the others run.
for (const { title, advice, check } of [typeCheck, ...moduleChecks, publintCheck]) {
  test.serial(title, async (t) => {
    await t.notThrowsAsync(check(run, tarball), advice);
  });
}

test('the committed API reports and API reference match the built package', (t) => {
  for (const { record, text } of describeSurfaces(installed)) {
    t.is(text, readText(record), 'If the change is intended, run `npm run docs`.');
  }
});

test('an entry point imports every declaration file of the package', (t) => {
  const { exports } = JSON.parse(readText('package.json')) as {
    exports: Record<string, { types?: string; require?: { types: string } }>;
  };
  const roots = Object.values(exports)
    .flatMap((entry) => [entry.types ?? [], entry.require?.types ?? []].flat())
    .map((file) => path.join(installed, file));
  const program = ts.createProgram(roots, {
    module: ts.ModuleKind.NodeNext,
    noLib: true,
    types: [],
  });
  const files = fs.globSync('dist/**/*.d.ts', { cwd: installed });
  t.true(files.length > roots.length);
  t.deepEqual(
    files.filter((file) => program.getSourceFile(path.join(installed, file)) === undefined),
    [],
  );
});

test('a module is in at most two of the ES module bundles', (t) => {
  const counts = new Map<string, number>();
  for (const file of fs.globSync('dist/{chunks,lib,workers}/**/*.js', { cwd: installed })) {
    // esbuild starts each module of a bundle with a comment that names it.
    const names = fs.readFileSync(path.join(installed, file), 'utf8').match(/^\/\/ \S+\.ts$/gm);
    for (const name of new Set(names)) counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  t.is(counts.get('// actors/node.ts'), 2);
  t.deepEqual(
    [...counts].filter(([, count]) => count > 2),
    [],
  );
});
