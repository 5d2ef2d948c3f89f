/** Mutants that let outdated rows with valid checksums go unnoticed. */
import type { Mutant } from '../mutant.ts';

const FREE_PAGES = 'test/unit/store/free-pages.test.ts';
const STALE_PAGES = 'test/threads/files/stale-pages.test.ts';

export const pageMutants: readonly Mutant[] = [
  {
    id: 'freed-pages-keep-rows',
    bug: 'a freed page keeps its overwritten key rows',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/store-file.ts',
        replace: 'secure_delete = ON',
        by: 'secure_delete = FAST',
      },
    ],
    test: { file: FREE_PAGES, title: 'a store erases' },
  },
  {
    id: 'old-free-pages-are-kept',
    bug: 'a store keeps the unerased free pages of an earlier release',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/free-pages.ts',
        replace: "=== 'index') return true",
        by: "=== 'index') return false",
      },
    ],
    test: { file: FREE_PAGES, title: 'opening removes' },
  },
  {
    id: 'stale-records-are-adopted',
    bug: 'the scrub replaces the Merkle trees without recording the stale keys',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/maintenance/tree-builder.ts',
        replace: 'replica.onStaleRecords(gaps)',
        by: 'true',
      },
    ],
    test: { file: STALE_PAGES, title: 'the scrub finds' },
  },
  {
    id: 'repair-skips-trees',
    bug: 'a repair does not compare the records with the Merkle trees',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/host/host-corruption.ts',
        replace: "await control.call('beginVerification', address, partition)",
        by: 'false',
      },
    ],
    test: { file: STALE_PAGES, title: 'behind the page cache' },
  },
  {
    id: 'outdated-trees-are-compared',
    bug: 'a store is compared with Merkle trees that were saved before its last commit',
    checkers: ['test'],
    changes: [
      {
        file: 'actors/replica/shutdown-snapshot.ts',
        replace: 'reader.varint() !== store.commitNumber',
        by: 'reader.varint() < 0',
      },
    ],
    test: { file: STALE_PAGES, title: 'raise no alarm' },
  },
  {
    id: 'backup-ignores-trees',
    bug: "a backup is not compared with the running node's Merkle trees",
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/backup/stores/verify-copy.ts',
        replace: 'checksums !== undefined',
        by: 'false',
      },
    ],
    test: { file: STALE_PAGES, title: 'checksums of its node' },
  },
  {
    id: 'backup-keeps-foreign-file',
    bug: 'a backup accepts the file of another node, and then does not open',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/backup/stores/verify-copy.ts',
        replace: 'const { owner = file.meta } = task;',
        by: 'const owner = file.meta;',
      },
    ],
    test: {
      file: 'test/threads/files/backup-corruption.test.ts',
      title: 'the file of another node',
    },
  },
  {
    id: 'salvage-trusts-outdated-page',
    bug: 'salvage trusts the other rows of a page that lacks newer keys',
    checkers: ['test'],
    changes: [
      {
        file: 'workers/storage/store/salvage/salvaged-rows.ts',
        replace: 'of survey.outdatedRanges()',
        by: 'of []',
      },
    ],
    test: { file: STALE_PAGES, title: 'lacks 1 of' },
  },
];
