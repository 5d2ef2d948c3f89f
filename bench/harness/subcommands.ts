/** Subcommand dispatch for npm scripts. The script's first argument selects the program to run. */
import { spawnSync } from 'node:child_process';

export interface Subcommand {
  readonly description: string;
  /** The arguments for Node.js. The user's arguments are appended to them. */
  readonly program: readonly string[];
}

/** Returns a line of help for each subcommand. */
export function listSubcommands(subcommands: ReadonlyMap<string, Subcommand>): string {
  const width = Math.max(...[...subcommands.keys()].map((name) => name.length));
  return [...subcommands]
    .map(([name, { description }]) => `  ${name.padEnd(width)}  ${description}`)
    .join('\n');
}

/** Runs Node.js with these arguments on this process's terminal, and returns its exit status. */
export function runNode(args: readonly string[]): number {
  // Ctrl-C also reaches the child. This process must wait while the child cleans up.
  process.on('SIGINT', () => {});
  const { status, error } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  if (error !== undefined) throw error;
  return status ?? 1;
}
