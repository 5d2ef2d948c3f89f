/** The fault suites of `npm run verify`. Each file exports a `Suite` as `suite`. */
export const suites: readonly (readonly [name: string, description: string, file: string])[] = [
  ['kills', 'kill a process while it writes', './kills/suite.ts'],
  ['shared-kills', 'kill or suspend the host of a shared directory', './shared/suite.ts'],
  ['table-kills', 'kill the writers of a DynamoDB table', './table/suite.ts'],
  ['job-kills', 'kill job workers', './jobs/suite.ts'],
  ['backups', 'restore backups of all kinds that were taken under load', './backups/suite.ts'],
  ['follow-kills', 'destroy the source of a continuous backup', './follow/suite.ts'],
  ['restore-kills', 'kill processes while they restore a backup', './restore/suite.ts'],
  ['migration-kills', 'kill processes during a store migration', './migration/suite.ts'],
  ['schema-kills', 'kill processes during a schema migration', './schema/suite.ts'],
  ['blog-kills', 'kill the processes of the blogging site in examples/', './blog/suite.ts'],
  ['zone-kills', 'kill and restart the zones of a cluster with 1,024 nodes', './zones/suite.ts'],
  ['soak', 'check that memory levels off within its budget (30 minutes)', './soak/suite.ts'],
  ['damage', 'corrupt files and inject I/O errors (needs a C compiler)', './damage/suite.ts'],
  ['disk-faults', 'make real file systems fail (needs root)', './disks/suite.ts'],
  ['job-disk-faults', 'run jobs and scans while disks fail (needs root)', './jobs/disk-suite.ts'],
];
