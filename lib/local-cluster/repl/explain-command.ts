/** The REPL's `explain` command, which shows the recent requests of a key and what went wrong with them. */
import { printable } from '../../terminal/output.ts';
import { clockTimeOf } from '../history/explanation.ts';
import type { ReplCommand, ReplTarget } from './command.ts';
import type { Selection } from './selection.ts';

export function explainCommand(target: ReplTarget, selection: Selection): ReplCommand {
  return {
    usage: 'KEY',
    about:
      "show a key's recent writes and reads with their nodes and faults, and explain stale reads, siblings, lost writes and failures",
    async run(key) {
      const result = await target.explain(selection.collection, key!);
      const { requests, conclusions, notes } = result;
      const width = Math.max(0, ...requests.map(({ label }) => label.length));
      const rows = requests.flatMap(({ atMs, label, result, path, faults }) => {
        const start = `${clockTimeOf(atMs)}  ${label.padEnd(width)}  `;
        const details = [path, faults && `while ${faults}`].filter((line) => line !== '');
        return [start + result, ...details.map((line) => ' '.repeat(start.length) + line)];
      });
      const sentences = [...conclusions.map(({ text }) => text), ...notes];
      return {
        text: [...rows, ...(rows.length > 0 ? [''] : []), ...sentences].map(printable),
        result,
      };
    },
  };
}
