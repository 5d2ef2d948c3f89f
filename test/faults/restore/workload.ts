/** Restores a backup, and stops before a given file operation to be killed. */
import { restoreBackup } from '../../../workers/storage/backup/restore/restore.ts';
import { beforeFileSteps, STEP_CALLS } from '../../helpers/restore/file-steps.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';

export interface Settings {
  readonly source: string;
  readonly dataDir: string;
  readonly step: number;
  /** If false, the process keeps running after the step, so that the kill hits it at any point. */
  readonly isExact: boolean;
}

const { source, dataDir, step, isExact } = workloadContext<Settings>().settings;

serveCommands({
  async restore() {
    let count = 0;
    beforeFileSteps(STEP_CALLS, () => {
      if (count++ !== step) return;
      record('reached');
      if (isExact) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });
    await restoreBackup(source, dataDir, {});
    record('finished');
  },
});
