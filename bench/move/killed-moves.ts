/** Runs `ringlet move` until it succeeds, and kills it on the way. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Prng } from '../../lib/core/base/prng.ts';

export const ringlet = fileURLToPath(import.meta.resolve('../../lib/cli/main.ts'));
const POLL_MS = 5;

type Items = ReadonlyMap<string, object>;

/** A move away and back. */
export interface Trip {
  /** All items of the source, the middle and the target. */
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

  /** @param file The file of progress. */
  constructor(file: string, killsPerMove: number, random: Prng) {
    this.file = file;
    this.killsPerMove = killsPerMove;
    this.random = random;
  }

  /**
   * @param shareDone The share of the way that the move has behind it, by its file of progress.
   * @returns seconds
   */
  async run(
    words: readonly string[],
    shareDone: (file: string) => number,
    onCopied: () => void,
  ): Promise<number> {
    const { file, killsPerMove, random } = this;
    const startMs = performance.now();
    const args = ['move', ...words, '--progress', file, '--quiet', '1'];
    // Spread over the whole way.
    const killShares = Array.from(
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
      const [share] = killShares;
      const killed = share !== undefined && killWhen(child, () => shareDone(file) >= share);
      const [status] = await exited;
      const wasKilled = await killed;
      if (status === 0) return (performance.now() - startMs) / 1000;
      if (!wasKilled) throw new Error(`\`ringlet move\` failed: ${remarks}`);
      killShares.shift();
      this.killCount++;
    }
  }
}

/** @returns whether it was killed */
async function killWhen(child: ChildProcess, isDue: () => boolean): Promise<boolean> {
  while (child.exitCode === null && child.signalCode === null) {
    if (isDue()) return child.kill('SIGKILL');
    await setTimeout(POLL_MS);
  }
  return false;
}
