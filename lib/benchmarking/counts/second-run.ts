/**
 * Repeats the sequence of a workload module in a new process. In the same process, the module's variables and
 * caches would carry over, so the second run would differ from the first, and would share the random values
 * that the module created when it was imported.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments } from '../options/arguments.ts';
import type { CountedRun, CountScope } from './counts.ts';
import { countSequence, planSequence } from './sequence.ts';

/** The environment variable in which the new process receives the options. */
const ARGUMENTS_VARIABLE = 'RINGLET_BENCH_SECOND_RUN';

/**
 * @param main The path of the `ringlet` command.
 * @throws {InputError} if the module fails in the new process, which prints the reason itself
 */
export async function countInNewProcess(
  main: string,
  given: BenchArguments,
  scope: CountScope,
  { signal }: Terminal,
): Promise<CountedRun> {
  signal.throwIfAborted();
  // The process inherits the preloads of Node.js, because the module may need them.
  const child = fork(main, ['bench'], {
    env: { ...process.env, [ARGUMENTS_VARIABLE]: JSON.stringify([given, scope]) },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
  });
  const stop = () => child.kill();
  signal.addEventListener('abort', stop);
  let run: CountedRun | undefined;
  child.on('message', (message: { countedRun?: CountedRun } | null) => {
    run ??= message?.countedRun;
  });
  await once(child, 'close').finally(() => signal.removeEventListener('abort', stop));
  signal.throwIfAborted();
  if (run !== undefined) return run;
  throw new InputError('The workload is not repeatable: its second run did not finish.');
}

/** Returns true in a process that {@link countInNewProcess} has started. */
export function isSecondRun(): boolean {
  return process.send !== undefined && process.env[ARGUMENTS_VARIABLE] !== undefined;
}

/** Runs the sequence, and sends its counts to the parent process. */
export async function serveSecondRun(terminal: Terminal): Promise<ExitStatus> {
  const [given, scope]: [BenchArguments, CountScope] = JSON.parse(process.env[ARGUMENTS_VARIABLE]!);
  delete process.env[ARGUMENTS_VARIABLE];
  const plan = await planSequence(given, terminal);
  const countedRun = await countSequence(plan, given, scope, terminal);
  await new Promise((resolve) => process.send!({ countedRun }, resolve));
  return ExitStatus.Ok;
}
