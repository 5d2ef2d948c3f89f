/** `ringlet bench --slo` on a real cluster, and its steps on a store with a known behavior. */

import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { runStep, settle } from '../../lib/benchmarking/modes/run-step.ts';
import { parseSlo } from '../../lib/benchmarking/options/objective.ts';
import { StoreError } from '../../lib/benchmarking/workloads/store-error.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import { sessionOf, storeOf } from '../helpers/load/bench-session.ts';

const SMALL = [
  ...['bench', '--durability', 'memory', '--threads', '1', '--records', '50'],
  ...['--warmup', '0', '--duration', '200ms'],
] as const;

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-slo-'));

test.after.always(() => {
  fs.rmSync(folder, { recursive: true, force: true });
});

test.serial('an SLO that no rate meets exits with 1 and reports every step', async (t) => {
  const out = path.join(folder, 'impossible.html');
  const { status, stdout } = await runBriefly([
    ...SMALL,
    '--slo=p50<1us',
    '--json',
    `--out=${out}`,
  ]);
  t.is(status, 1);
  const { slo, command } = JSON.parse(stdout);
  t.like(slo, { maxOpsPerSecond: null, confirmed: true, interrupted: false });
  t.like(slo.steps.at(-1), { targetPerSecond: slo.failedOpsPerSecond, passed: false });
  t.regex(slo.notes[0], /^At the lowest rate, [\d,]+ ops\/s, p50 was [\d.]+ ms/);
  t.regex(command, / --slo "p50<0.001ms" /);
  t.notRegex(command, /--clients/, 'a limit on clients would throttle the repeated run');
  const report = fs.readFileSync(out, 'utf8');
  t.true(report.includes('<h1>No tested rate meets p50 &lt; 0.001 ms.</h1>'));
  t.true(report.includes('failed step</span>'));
  t.true(report.includes('>SLO: p50 &lt; 0.001 ms</text>'));
});

test.serial(
  'Ctrl-C during an SLO search keeps the completed steps and writes the report',
  async (t) => {
    const out = path.join(folder, 'interrupted.html');
    const { status, stdout } = await runCommand([...SMALL, '--slo=p50<10s', `--out=${out}`], {
      signalAfter: { text: '\n   1 ', signal: 'SIGINT' },
    });
    t.is(status, 130);
    t.regex(stdout, /The search was interrupted/);
    t.regex(fs.readFileSync(out, 'utf8'), /The search was interrupted.*<th scope="row">1</s);
  },
);

/** Returns a session for steps on a store whose operations all call `perform`. */
function setupOf(perform: () => Promise<unknown>, clients: number | null) {
  const given = { slo: parseSlo('p50<1s'), duration: 1, records: 10 };
  return sessionOf({ ...given, ...(clients !== null && { clients }) }, storeOf(perform));
}

test.serial('a step of an SLO search reports when --clients throttles its load', async (t) => {
  t.like(await runStep(await setupOf(setImmediate, 1), 5000), { clients: 1, throttled: true });
  const unlimited = (await runStep(await setupOf(setImmediate, null), 5000))!;
  t.true(unlimited.clients >= 10_000 && !unlimited.throttled);
});

test.serial('an SLO search waits for the store to recover before its next step', async (t) => {
  // A probe has 50 operations, so the probes see 50, 2, 0 and 0 errors. The first two alone would
  // make at most 100 calls, and the margin allows for operations that a stall keeps from starting.
  let callCount = 0;
  await settle(
    await setupOf(async () => {
      if (++callCount <= 52) throw new StoreError('BUSY', 'The store is busy.');
    }, null),
  );
  t.true(callCount > 100, `${callCount} calls`);
});
