/** A result file is complete or absent, and replacing it keeps its mode and its links. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { createOutputFile, writeOutputFile } from '../../../lib/terminal/output-file.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const rethrow = (error: unknown): never => {
  throw error;
};

test('a new file gets its name only when it is complete', async (t) => {
  const folder = quickFolder(t);
  const file = path.join(folder, 'x'.repeat(250));
  const failing = createOutputFile(file, rethrow, async (write) => {
    await write('first');
    throw new Error('the source failed');
  });
  await t.throwsAsync(failing, { message: 'the source failed' });
  t.deepEqual(fs.readdirSync(folder), []);
  await createOutputFile(file, rethrow, async (write) => {
    await write('first');
    t.false(fs.existsSync(file));
    await write(' second');
  });
  t.is(fs.readFileSync(file, 'utf8'), 'first second');
  t.is(fs.readdirSync(folder).length, 1);
});

test('a new file never replaces one that appears while it is written', async (t) => {
  const file = path.join(quickFolder(t), 'lines');
  const late = createOutputFile(file, rethrow, async () => fs.writeFileSync(file, 'other'));
  await t.throwsAsync(late, { code: 'EEXIST' });
  const early = createOutputFile(file, rethrow, async () => t.fail('the work started'));
  await t.throwsAsync(early, { code: 'EEXIST' });
  t.is(fs.readFileSync(file, 'utf8'), 'other');
});

const posixTest = process.platform === 'win32' ? test.skip : test;

posixTest('a replaced file keeps its mode and its symbolic link', (t) => {
  const folder = quickFolder(t);
  const [link, file] = [path.join(folder, 'link'), path.join(folder, 'report')];
  fs.symlinkSync('report', link);
  writeOutputFile(link, 'first');
  fs.chmodSync(file, 0o660);
  const reader = fs.openSync(file, 'r');
  t.teardown(() => fs.closeSync(reader));
  writeOutputFile(link, 'second');
  t.is(fs.readFileSync(reader, 'utf8'), 'first', 'the old file was not overwritten in place');
  t.is(fs.readFileSync(file, 'utf8'), 'second');
  t.is(fs.statSync(file).mode & 0o777, 0o660);
  t.is(fs.readlinkSync(link), 'report');
  t.deepEqual(fs.readdirSync(folder).sort(), ['link', 'report']);
});

posixTest('only the owner can read a new output file, unless it is public', (t) => {
  const folder = quickFolder(t);
  const [own, shared, usual] = ['own', 'shared', 'usual'].map((name) => path.join(folder, name));
  writeOutputFile(own!, 'values');
  writeOutputFile(shared!, 'figures', { isPublic: true });
  fs.writeFileSync(usual!, '');
  t.is(fs.statSync(own!).mode & 0o777, 0o600);
  t.is(fs.statSync(shared!).mode, fs.statSync(usual!).mode);
});
