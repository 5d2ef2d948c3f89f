/**
 * The package, built and packed once: modules of both kinds use it, TypeScript understands it, and it exports what is recorded.
 * `npm run verify -- package` asks more of it, with npm and on other versions of Node.js; this here needs no network.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { readText } from '../helpers/project/project-files.ts';
import { describeSurfaces } from './api.ts';
import { moduleChecks, publintCheck, typeCheck } from './checks.ts';
import { packProject, unpackPackage } from './packed.ts';
import { createRun } from './run.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-package-'));
const consumer = path.join(folder, 'consumer');
const run = createRun(consumer);
let tarball: string;

test.before(async () => {
  tarball = await packProject(folder, { isQuick: true });
  await unpackPackage(tarball, consumer, run);
});

test.after.always(() => fs.rmSync(folder, { recursive: true, force: true }));

// One after the other: the first makes what the others run.
for (const { title, advice, check } of [typeCheck, ...moduleChecks, publintCheck]) {
  test.serial(title, async (t) => {
    await t.notThrowsAsync(check(run, tarball), advice);
  });
}

test('the API records and the API reference match the package', (t) => {
  for (const { record, text } of describeSurfaces(path.join(consumer, 'node_modules/ringlet'))) {
    t.is(text, readText(record), 'If the change is intended, run `npm run docs`.');
  }
});
