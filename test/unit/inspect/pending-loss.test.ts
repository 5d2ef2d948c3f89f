/** Tools that read a closed store must not hide a loss that its node has not recorded yet. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { lossOf } from '../../../lib/core/store/opening.ts';
import { queueOfMap } from '../../../lib/jobs/find-queues.ts';
import { storeFilesIn } from '../../../workers/storage/directory/directory-names.ts';
import {
  findLosses,
  inspectNode,
  surveyDirectory,
} from '../../../workers/storage/inspect/inspect.ts';
import { acceptLostRecords } from '../../../workers/storage/recover/accept-lost-records.ts';
import { type NodeStoreOptions, openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { copyClosedStore } from '../../../workers/storage/store/store-backup.ts';
import { readBootId } from '../../../workers/system/boot-id.ts';
import { fillFolder } from '../../helpers/store/data-folder.ts';
import { storeOptions, temporaryFolder } from '../../helpers/store/store-fixture.ts';

const { signal } = new AbortController();

async function damagedStore(t: ExecutionContext, fault: 'power loss' | 'missing mark') {
  const folder = path.join(temporaryFolder(t), 'data');
  await fillFolder(folder);
  const survey = surveyDirectory(folder)!;
  const cluster = survey.cluster!;
  const files = storeFilesIn(folder, 'a');
  /** Opens a store as its node would, crashes before the first commit, and returns the loss. */
  const openAndCrash = ({ storePath, markPath } = files, change?: Partial<NodeStoreOptions>) => {
    const store = openNodeStore(
      storeOptions(storePath, {
        markPath,
        clusterId: cluster.clusterId,
        bootId: readBootId(),
        retainsReport: (report) => lossOf(report, false) !== 'nothing',
        ...change,
      }),
    );
    store.discard();
    return lossOf(store.openReport, false);
  };
  if (fault === 'missing mark') fs.rmSync(files.markPath);
  else openAndCrash(files, { durability: 'normal', bootId: 'earlier' });
  return { survey, cluster, files, openAndCrash };
}

for (const fault of ['power loss', 'missing mark'] as const) {
  const expected = fault === 'power loss' ? 'latest' : 'promises';
  test(`inspect shows the saved report of a ${fault}, but does not give up the node`, async (t) => {
    const { survey, cluster, openAndCrash } = await damagedStore(t, fault);
    openAndCrash();
    const node = await inspectNode(survey, survey.nodes[0]!, signal);
    t.is(node.opening.status, 'rolled-back');
    t.deepEqual(findLosses(cluster, [node]).lost, []);
  });

  test(`recover leaves a ${fault} for the node to record`, async (t) => {
    const { survey, cluster, openAndCrash } = await damagedStore(t, fault);
    const loss = { isUnbounded: false, sinceMs: null, lostShare: 0, lostRecords: [] };
    for (const evidence of ['the files', 'the saved report']) {
      const accepted = acceptLostRecords(survey.path, cluster, loss, queueOfMap, signal);
      await t.throwsAsync(accepted, { code: 'RINGLET_STORE_ROLLED_BACK' }, evidence);
      t.is(openAndCrash(), expected);
    }
  });

  test(`the backup of a closed store preserves a ${fault}`, async (t) => {
    const { files, openAndCrash } = await damagedStore(t, fault);
    for (const evidence of ['the files', 'the saved report']) {
      const storePath = path.join(temporaryFolder(t), 'a.db');
      const copy = { storePath, markPath: `${storePath}.mark` };
      await copyClosedStore(files, copy);
      // A backup records a missing mark as a power loss.
      t.is(openAndCrash(copy), evidence === 'the files' ? 'latest' : expected, evidence);
      openAndCrash();
    }
  });
}
