/**
 * The child process that runs CLI commands sequentially for `runBriefly` in
 * `test/helpers/command/command.ts`.
 */
import { Readable } from 'node:stream';
import { runCommandLine } from '../../../lib/cli/program.ts';
import { restoreDefaultSignalHandling } from '../../../lib/terminal/exit.ts';
import type { CommandResult, SentCommand } from './command.ts';

process.on('message', async ({ args, input }: SentCommand) => {
  const stdin = Object.assign(Readable.from([Buffer.from(input)]), { fd: 0, bytesRead: 0 });
  Object.defineProperty(process, 'stdin', { configurable: true, value: stdin });
  const printed = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    process[name].write = (text: unknown, ...rest: unknown[]) => {
      printed[name] += text;
      const onWritten = rest.at(-1);
      if (typeof onWritten === 'function') process.nextTick(onWritten);
      return true;
    };
  }
  await runCommandLine(args);
  // Each command adds listeners for signals and output errors, which would otherwise accumulate.
  restoreDefaultSignalHandling();
  process.stdout.removeAllListeners('error');
  process.stderr.removeAllListeners('error');
  process.send!({ status: Number(process.exitCode), ...printed } satisfies CommandResult);
});
