/** The tests in `test/threads/nodes/` and `test/threads/disks/` that need no process of their own. */
import { loadTests } from './load.ts';

await loadTests('test/threads/nodes', 'test/threads/disks');
