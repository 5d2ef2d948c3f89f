/** Fast temporary directories for write-heavy tests that do not depend on durability. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const MEMORY = '/dev/shm';

/** Creates a directory, on a RAM disk if the system has one. The caller removes it. */
export function openQuickFolder(): string {
  const parent = fs.existsSync(MEMORY) ? MEMORY : os.tmpdir();
  return fs.mkdtempSync(path.join(parent, 'ringlet-test-'));
}

/** Like {@link openQuickFolder}, but removes the directory in the test's teardown. */
export function quickFolder(t: { teardown(work: () => void): void }): string {
  const folder = openQuickFolder();
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  return folder;
}
