/** Tests the code that all commands share: options, errors, tables and latencies. */
import test from 'ava';
import { checkNodeVersion } from '../../../lib/core/base/node-version.ts';
import { untilAborted } from '../../../lib/core/base/until-aborted.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import {
  ExitStatus,
  errorLine,
  exitStatusOf,
  InputError,
  InterruptedError,
} from '../../../lib/terminal/exit.ts';
import { Latencies } from '../../../lib/terminal/latencies.ts';
import { integer, parseReplication } from '../../../lib/terminal/options.ts';
import { formatTable } from '../../../lib/terminal/output.ts';

const never = new AbortController().signal;

test('the CLI rejects Node.js versions older than 22.20', (t) => {
  for (const version of ['20.20.2', '22.19.9', '0.12.0', '', 'x.y']) {
    t.regex(checkNodeVersion(version) ?? '', /needs Node\.js 22\.20 or later/, version);
  }
  for (const version of ['22.20.0', '22.21.1', '24.0.0', '100.0.0-nightly']) {
    t.is(checkNodeVersion(version), null, version);
  }
});

test('the CLI maps errors to exit codes and one-line messages', (t) => {
  t.is(exitStatusOf(new InputError('x')), ExitStatus.BadInput);
  t.is(exitStatusOf(new RingletError('RINGLET_OPTION_INVALID', 'x')), ExitStatus.BadInput);
  t.is(exitStatusOf(new RingletError('RINGLET_DATADIR_LOCKED', 'x')), ExitStatus.BadInput);
  t.is(exitStatusOf(new RingletError('RINGLET_TIMEOUT', 'x')), ExitStatus.Failed);
  t.is(exitStatusOf(new InterruptedError()), ExitStatus.Interrupted);
  t.is(errorLine(new Error('a\n  b')), 'ringlet: a b');
});

test('untilAborted rejects on abort without waiting for the pending work', async (t) => {
  const controller = new AbortController();
  const work = untilAborted(new Promise(() => {}), controller.signal);
  controller.abort(new InterruptedError());
  await t.throwsAsync(work, { instanceOf: InterruptedError });
  t.is(await untilAborted(Promise.resolve(1), never), 1);
});

test('integer and replication options are parsed and validated', (t) => {
  t.is(integer(1, 5)('5'), 5);
  for (const text of ['', ' ', '0', '6', '1.5', 'x']) t.throws(() => integer(1, 5)(text));
  t.like(parseReplication('3,2,1'), { n: 3, r: 2, w: 1 });
  t.like(parseReplication('6,2,1,local'), { n: 6, r: 2, w: 1, local: true });
  for (const text of ['3', '3,2', '6,2,local', '6,2,2,near', '3,2,2,2', '3,2,x'])
    t.throws(() => parseReplication(text));
});

test('formatTable aligns its columns', (t) => {
  t.deepEqual(
    formatTable([
      ['', 'ab'],
      ['long', '1'],
      ['x', ''],
    ]),
    ['      ab', 'long   1', 'x'],
  );
});

test('latency percentiles are reported in milliseconds, per operation type and overall', (t) => {
  const latencies = new Latencies();
  for (let ms = 1; ms <= 1000; ms++) latencies.record(ms <= 500 ? 'READ' : 'UPDATE', ms, null);
  latencies.record('UPDATE', 5000, new RingletError('RINGLET_TIMEOUT', 'x'));
  const total = latencies.total(10);
  t.is(total.operations, 1001);
  t.is(total.errors, 1);
  t.is(total.opsPerSecond, 100);
  t.true(Math.abs(total.p50 - 500) < 2 && Math.abs(total.p99 - 991) < 3);
  t.true(Math.abs(latencies.byKind(10).READ!.p50 - 250) < 1);
  t.deepEqual(latencies.errorsByCode(), { RINGLET_TIMEOUT: 1 });
  t.throws(() => latencies.record('READ', 1, new TypeError('a bug')), { instanceOf: TypeError });
});
