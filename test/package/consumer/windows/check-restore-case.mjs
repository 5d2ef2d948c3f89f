/** A restore recognizes its source although the name of its target differs in case. */
import assert from 'node:assert/strict';
import { Cluster } from 'ringlet';

const cluster = await Cluster.open({ dataDir: 'cased', nodes: 1 });
await cluster.backup('cased-backup');
await cluster.close();
await assert.rejects(
  Cluster.restore('cased-backup', 'CASED-BACKUP'),
  /both the source and the target/,
);
