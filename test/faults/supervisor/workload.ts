/** The interface between a workload process and its supervisor. */
import { flushCompileCache } from 'node:module';
import { Prng } from '../../../lib/core/base/prng.ts';
import { appendEntry } from './ack-log.ts';

/** Returns the unique name, the random stream and the settings that this process was given. */
export function workloadContext<Settings>(): { name: string; random: Prng; settings: Settings } {
  const [name, seed, settings] = process.argv.slice(2);
  return { name: name!, random: new Prng(Number(seed)), settings: JSON.parse(settings!) };
}

/** Appends to the acknowledgment log. An entry of the form `problem TEXT` fails the suite. */
export function record(text: string): void {
  appendEntry(1, process.argv[2]!, text);
}

/** Reports that the process is ready, and runs commands. A command that throws ends the process. */
export function serveCommands(commands: Record<string, (...words: string[]) => unknown>): void {
  process.on('disconnect', process.exit);
  process.on('message', async ([id, line]: [number, string]) => {
    const [command, ...words] = line.split(' ');
    const result = await commands[command!]!(...words);
    // After `close`, the process must exit because it has nothing left to do.
    if (command === 'close') process.off('disconnect', process.exit).disconnect();
    else process.send!([id, result]);
  });
  // Node.js would write the cache only at a normal exit, which most workloads never reach.
  flushCompileCache();
  process.send!([0]);
}
