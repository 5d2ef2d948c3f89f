/**
 * Three `node:test` tests: one always fails, one is flaky and fails in its second run, and one has
 * a real bug.
 */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { countTwice } from './counter.ts';

const runs = path.join(process.env.UNSTEADY_FOLDER!, 'runs');

test('fails always', () => assert.fail());

test('fails in the second run', () => {
  fs.appendFileSync(runs, '.');
  assert.notEqual(fs.statSync(runs).size, 2);
});

test('counts twice', async () => {
  assert.equal(await countTwice('visits', 1), 1);
});
