/** Every format of `cluster.json` can be read, and a corrupt file is rejected. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { isRingletError } from '../../../lib/core/errors.ts';
import {
  asCopy,
  CHECKSUM_FORMAT_VERSION,
  CLUSTER_FORMAT_VERSION,
  type ClusterFile,
  findCluster,
  textOfCluster,
} from '../../../workers/storage/directory/cluster-file.ts';
import { searchCluster } from '../../../workers/storage/directory/cluster-search.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

function archived(format: number): string {
  return fs.readFileSync(
    path.join(import.meta.dirname, `../../data/cluster-format-${format}.json`),
    'utf8',
  );
}

for (let format = 2; format <= CLUSTER_FORMAT_VERSION; format++) {
  test(`cluster.json of format ${format} is read, and its nodes count as started`, (t) => {
    const folder = temporaryFolder(t);
    fs.writeFileSync(path.join(folder, 'cluster.json'), archived(format));
    fs.writeFileSync(path.join(folder, 'a.db'), '');
    const { members, started, membership } = findCluster(folder)!;
    t.like(members[3], { id: 'late', weight: 2 });
    t.deepEqual(
      started.map(({ id }) => id),
      members.map(({ id }) => id),
    );
    t.is(membership?.ring.partitionCount, 32);
  });
}

/** The paths of all members of a value, at any depth. */
function pathsIn(value: unknown): string[][] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([name, member]) => [
    [name],
    ...pathsIn(member).map((rest) => [name, ...rest]),
  ]);
}

test('an invalid value in any field of cluster.json is tolerated or reported as RINGLET_STORE_CORRUPT', (t) => {
  const folder = temporaryFolder(t);
  const text = archived(CLUSTER_FORMAT_VERSION).replaceAll('"/disk', `"${folder}/disk`);
  let refusedCount = 0;
  for (const names of pathsIn(JSON.parse(text))) {
    for (const nonsense of [undefined, null, -1, 'x', [null], {}]) {
      const content = JSON.parse(text);
      const parent = names.slice(0, -1).reduce((value, name) => value[name], content);
      parent[names.at(-1)!] = nonsense;
      fs.writeFileSync(path.join(folder, 'cluster.json'), JSON.stringify(content));
      try {
        asCopy(searchCluster([folder])!.cluster);
      } catch (error) {
        if (!isRingletError(error, 'RINGLET_STORE_CORRUPT')) t.fail(`${names.join('.')}: ${error}`);
        refusedCount++;
      }
    }
  }
  t.true(refusedCount > 400, String(refusedCount));
});

function archivedFile(folder: string, format: number): { file: string; cluster: ClusterFile } {
  const file = path.join(folder, 'cluster.json');
  fs.writeFileSync(file, archived(format));
  return { file, cluster: findCluster(folder)! };
}

for (let format = CHECKSUM_FORMAT_VERSION; format <= CLUSTER_FORMAT_VERSION; format++) {
  test(`a flipped bit in cluster.json of format ${format} never changes its meaning`, (t) => {
    const folder = quickFolder(t);
    const { file, cluster } = archivedFile(folder, format);
    const text = textOfCluster(cluster);
    const flip = (offset: number, mask: number) => {
      const bytes = Buffer.from(text);
      bytes[offset]! ^= mask;
      fs.writeFileSync(file, bytes);
      t.throws(() => findCluster(folder), { code: 'RINGLET_STORE_CORRUPT' }, `byte ${offset}`);
    };
    for (let offset = 0; offset < text.lastIndexOf(','); offset++) flip(offset, 1);
    for (let bit = 1; bit < 8; bit++) flip(text.indexOf(String(format)), 1 << bit);
  });

  test(`cluster.json of format ${format} is written exactly as in its archive`, (t) => {
    const { cluster } = archivedFile(temporaryFolder(t), format);
    t.is(textOfCluster(cluster), archived(format));
  });
}
