/**
 * Runs three processes that add and process the jobs of one queue in a shared
 * data directory. Each round kills and replaces some of them, and ends when the interrupted jobs
 * have restarted.
 */
import type { Suite } from '../supervisor/suite.ts';
import { JobChecker } from './checker.ts';

const PROCESS_COUNT = 3;
/** The maximum time for which the processes work before a kill. */
const LIFE_MS_MAX = 1000;
/**
 * The maximum delay between two kills in a round. The second kill may hit a process during
 * failover.
 */
const GAP_MS_MAX = 200;
/** A timeout that no request to a healthy cluster reaches, even on a busy machine. */
const TIMEOUT_MS = 60_000;

/** The rounds cycle through these victims, so that five rounds cover every kind of kill. */
const schedule = ['a client', 'the host', 'two', 'the host', 'all', 'a client'] as const;

export const suite: Suite<{ built?: boolean }> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 50,
  flags: (command) => command.option('--built', 'use the package from `npm run build`'),
  setUp(run, { built }) {
    const { dataDir, random } = run;
    const timeouts = { requestTimeoutMs: TIMEOUT_MS, controlTimeoutMs: TIMEOUT_MS };
    const settings = { options: { dataDir, shared: true, ...timeouts }, built };
    const checker = new JobChecker(run.report);
    const startWorkers = async () => run.askAll('go', await run.spawnUpTo(PROCESS_COUNT, settings));

    async function kill(target: (typeof schedule)[number]): Promise<void> {
      await startWorkers();
      await run.runUpTo(LIFE_MS_MAX);
      const host = await run.findHost();
      const clients = run.children.filter((child) => child !== host);
      const all = [host, ...clients];
      const two = all.toSpliced(random.int(all.length), 1);
      const victims = { 'a client': [random.pick(clients)], 'the host': [host], two, all }[target];
      // On a busy machine, the victims are idle most of the time.
      await run.until(
        () => victims.some(({ name }) => checker.isBusy(name)),
        'a victim to run a job',
      );
      const exits: Promise<void>[] = [];
      for (const victim of victims) {
        if (exits.length > 0) await run.runUpTo(GAP_MS_MAX);
        exits.push(victim.stop('kill'));
      }
      await Promise.all(exits);
      await startWorkers();
    }

    return {
      faults(round) {
        const target = schedule[round % schedule.length]!;
        checker.fault = `kill ${target}`;
        return { name: checker.fault, inject: () => kill(target) };
      },
      checker: {
        onEntry: checker.onEntry,
        afterRound: () =>
          run.until(() => checker.orphans.length === 0, `jobs ${checker.orphans} to restart`),
        async afterLastRound() {
          await run.askAll('pause');
          const reader = await run.spawn(settings);
          await reader.ask('drain');
          checker.finish(new Set(await reader.ask<string[]>('items')));
        },
      },
    };
  },
};
