/**
 * Kills restores at random moments. The application must then find the old data, the restored data, or
 * an error that says how to finish. Repeating the restore must succeed, and must keep the old data.
 */
import fs from 'node:fs';
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import { Follower } from '../../../workers/storage/backup/follow/follower.ts';
import { beforeFileSteps, STEP_CALLS } from '../../helpers/restore/file-steps.ts';
import { openVersioned, readVersion, writeVersion } from '../../helpers/restore/versioned-data.ts';
import type { Suite } from '../supervisor/suite.ts';
import type { Settings } from './workload.ts';

const TARGETS = ['occupied', 'missing', 'occupied', 'empty'] as const;
type Target = (typeof TARGETS)[number];

export const suite: Suite = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 100,
  async setUp(run) {
    const { dataDir, random, report } = run;
    const at = (name: string) => path.join(run.directory, name);
    {
      await using cluster = await openVersioned(at('original'));
      await writeVersion(cluster, 'restored');
      await cluster.backup(at('scheduled'), { keep: 1 });
      const follower = await Follower.open(at('original'), at('continuous'), () => {});
      while ((await follower.pass()).status === 'waiting');
      follower.close();
      await writeVersion(cluster, 'old');
    }

    function prepare(target: Target): void {
      for (const one of [dataDir, at('undone')]) fs.rmSync(one, { recursive: true, force: true });
      if (target === 'empty') fs.mkdirSync(dataDir);
      if (target === 'occupied') fs.cpSync(at('original'), dataDir, { recursive: true });
    }

    const stepCounts = { occupied: 0, missing: 0, empty: 0 };
    for (const target of new Set(TARGETS)) {
      prepare(target);
      using _counter = beforeFileSteps(STEP_CALLS, () => stepCounts[target]++);
      await Cluster.restore(at('scheduled'), dataDir);
    }

    let isDue = false;
    const targetOf = (round: number) => TARGETS[round % TARGETS.length]!;

    function faults(round: number) {
      const target = targetOf(round);
      const kind = random.pick(['scheduled', 'continuous']);
      const [step, isExact] = [random.int(stepCounts[target]), random.chance(0.75)];
      async function inject(): Promise<void> {
        prepare(target);
        const child = await run.spawn({
          source: at(kind),
          dataDir,
          step,
          isExact,
        } satisfies Settings);
        isDue = false;
        child.send('restore');
        await run.until(() => isDue, 'the restore', 1);
        await child.stop('kill');
      }
      return { name: `${kind} backup, ${target} target, kill at step ${step}`, inject };
    }

    async function expectVersion(directory: string, allowed: readonly string[]): Promise<string> {
      const found = await readVersion(directory);
      if (!allowed.includes(found))
        report.fail(`${directory} has "${found}" instead of ${allowed.join(' or ')}`);
      return found;
    }

    async function afterRound(round: number): Promise<void> {
      const hadData = targetOf(round) === 'occupied';
      // A process that is killed before it creates its first file cannot leave an error.
      const isUntouched =
        !hadData && (!fs.existsSync(dataDir) || fs.readdirSync(dataDir).length === 0);
      const found = isUntouched
        ? 'untouched'
        : await expectVersion(dataDir, ['old', 'restored', 'unfinished']);
      report.count(found);
      if (found !== 'restored') {
        await Cluster.restore(at('scheduled'), dataDir);
        await expectVersion(dataDir, ['restored']);
      }
      const saved = fs.readdirSync(dataDir).filter((name) => name.startsWith('before-restore-'));
      if (saved.length !== Number(hadData)) report.fail(`the restore has set aside [${saved}]`);
      for (const name of saved) {
        const { warnings } = await Cluster.restore(path.join(dataDir, name), at('undone'));
        report.fail(warnings);
        await expectVersion(at('undone'), ['old']);
      }
    }

    const onEntry = () => {
      isDue = true;
    };
    return { faults, checker: { onEntry, afterRound } };
  },
};
