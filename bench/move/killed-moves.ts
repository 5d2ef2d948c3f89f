/**
 * Runs `ringlet move` to completion, killing it with SIGKILL at random points and restarting it
 * each time.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../lib/core/base/prng.ts';

export const ringlet = fileURLToPath(import.meta.resolve('../../lib/cli/main.ts'));
const POLL_MS = 5;

type Items = ReadonlyMap<string, object>;

/**
 * The result of a round-trip migration, from the source to an intermediate store and then to the
 * target.
 */
export interface Trip {
  /** All items of the source, the intermediate store and the target, in that order. */
  readonly sides: readonly [Items, Items, Items];
  readonly writeCount: number;
  readonly awaySeconds: number;
  readonly backSeconds: number;
}

export class KilledMoves {
  killCount = 0;
  private readonly file: string;
  private readonly killsPerMove: number;
  private readonly random: Prng;

  /** @param file The path of the migration's progress file. */
  constructor(file: string, killsPerMove: number, random: Prng) {
    this.file = file;
    this.killsPerMove = killsPerMove;
    this.random = random;
  }

  /**
   * Runs one migration to completion and returns its duration in seconds, including the restarts.
   * @param fractionDone Reads the progress file and returns the migration's progress from 0 to 1.
   */
  async run(
    words: readonly string[],
    fractionDone: (file: string) => number,
    onCopied: () => void,
  ): Promise<number> {
    const { file, killsPerMove, random } = this;
    const startMs = performance.now();
    const args = ['move', ...words, '--progress', file, '--quiet', '1'];
    // The kills are spread over the migration, with one at a random point in each equal interval of
    // progress.
    const killPoints = Array.from(
      { length: killsPerMove },
      (_, index) => (index + random.float()) / killsPerMove,
    );
    for (;;) {
      const child = spawn(process.execPath, [ringlet, ...args], {
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      let remarks = '';
      child.stderr!.on('data', (chunk) => {
        remarks += chunk;
        if (remarks.includes('Stop the applications that write')) onCopied();
      });
      const exited = once(child, 'close') as Promise<[number | null]>;
      const [share] = killPoints;
      const killed = share !== undefined && killWhen(child, () => fractionDone(file) >= share);
      const [status] = await exited;
      const wasKilled = await killed;
      if (status === 0) return (performance.now() - startMs) / 1000;
      if (!wasKilled) throw new Error(`\`ringlet move\` failed: ${remarks}`);
      killPoints.shift();
      this.killCount++;
    }
  }
}

/** Kills the child as soon as `isDue` returns true. Returns false if the child exited first. */
async function killWhen(child: ChildProcess, isDue: () => boolean): Promise<boolean> {
  while (child.exitCode === null && child.signalCode === null) {
    if (isDue()) return child.kill('SIGKILL');
    await setTimeout(POLL_MS);
  }
  return false;
}
