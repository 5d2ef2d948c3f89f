/**
 * A soak test in a simulated container. In its first half, a node dies and restarts, and another
 * joins. The memory that the cluster adds to the process must stay within the budget and level off.
 */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { SMALL_HEAP_FLAGS } from '../../../bench/footprint/container.ts';
import { diskMiB } from '../../../bench/footprint/usage.ts';
import { OWN_CHECKOUT } from '../../../bench/harness/package.ts';
import { integer } from '../../../lib/terminal/options.ts';
import type { Suite } from '../supervisor/suite.ts';
import { checkGrowth, median } from './memory.ts';
import type { SoakSettings, Usage } from './workload.ts';

interface SoakOptions {
  readonly rounds: number;
  readonly roundSeconds: number;
  readonly container: number;
  readonly rate: number;
  readonly build: boolean;
}

/** The commands, and the fraction of the run after which each is sent. */
const schedule = Object.entries({ kill: 0.1, restart: 0.25, join: 0.35 });

/** In a shorter run, the buffers and caches are still filling in the second half. */
const LEVELING_SECONDS_MIN = 600;

export const suite: Suite<SoakOptions> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 30,
  flags: (command) =>
    command
      .option(
        '--round-seconds <count>',
        'the length of a round, and the TTL of a session',
        integer(1, 3600),
        60,
      )
      .option('--container <MiB>', 'the memory limit, or 0 for none', integer(0, 2 ** 20), 512)
      .option('--rate <count>', 'session operations per second', integer(1, 8000), 160)
      .option('--no-build', 'use the existing build of this checkout'),
  async setUp(run, { rounds, roundSeconds, container, rate, build }) {
    const { dataDir, report } = run;
    if (build) execFileSync(process.execPath, ['build.js', '--no-check'], { cwd: OWN_CHECKOUT });
    const roundMs = 1000 * roundSeconds;
    const settings: SoakSettings = {
      dataDir,
      containerMiB: container,
      perSecond: rate,
      ttlMs: roundMs,
    };
    run.env.NODE_OPTIONS = SMALL_HEAP_FLAGS.join(' ');
    const service = await run.spawn(settings);
    const samplesMiB: number[] = [];
    let reportedCount = 0;
    let hasJoined = false;

    async function afterRound(): Promise<void> {
      const usage = await service.ask<Usage>('usage');
      await run.until(() => samplesMiB.length > reportedCount, 'a memory sample');
      const usedMiB = median(samplesMiB.slice(reportedCount));
      reportedCount = samplesMiB.length;
      const figures = Object.entries({ usedMiB, ...usage, diskMiB: diskMiB(dataDir) });
      report.print(figures.map(([name, figure]) => `${name} ${figure.toFixed()}`).join(', '));
    }

    async function afterLastRound(): Promise<void> {
      await run.until(() => hasJoined, 'the join to complete');
      const { peakMiB, baselineMiB, budgetMiB } = await service.ask<Usage>('usage');
      const usedMiB = Math.ceil(peakMiB - baselineMiB);
      const summary = `the cluster used up to ${usedMiB} MiB, with a budget of ${budgetMiB} MiB`;
      if (usedMiB <= budgetMiB) report.print(summary);
      else report.fail(summary);
      if (rounds * roundSeconds >= LEVELING_SECONDS_MIN) report.fail(checkGrowth(samplesMiB));
      else report.print(`growth is checked only in runs of at least ${LEVELING_SECONDS_MIN} s`);
      await service.stop('close');
    }

    return {
      faults(round) {
        const commands = schedule
          .filter(([, fraction]) => Math.floor(fraction * rounds) === round)
          .map(([command]) => command);
        return {
          name: commands.join(', ') || 'load',
          async inject() {
            for (const command of commands) await service.ask(command);
            await sleep(roundMs);
          },
        };
      },
      checker: {
        onEntry({ text }) {
          if (text.startsWith('memory ')) samplesMiB.push(Number(text.slice('memory '.length)));
          hasJoined ||= text === 'joined';
        },
        afterRound,
        afterLastRound,
      },
    };
  },
};
