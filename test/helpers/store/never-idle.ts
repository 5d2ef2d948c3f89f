/** Options for tests that need records to stay in the logs, or files to stay unchanged. */
import { BACKGROUND_MS_MAX } from '../../../lib/core/config/background.ts';

export const neverIdle = { background: { idleMs: BACKGROUND_MS_MAX } };
