/** Builds the URL at which `ringlet page` shows the story of a failure. */
import { deflateRawSync } from 'node:zlib';
import { PAGE_PORT } from '../../emulators/ports.ts';
import type { FailurePage } from '../../simulator/internal.ts';

/** A browser cannot run a user's module, so this link contains the story itself. */
export function failureLink(page: FailurePage): string {
  const json = JSON.stringify(page, (_, value) =>
    typeof value === 'number' ? Math.round(value) : value,
  );
  return `http://localhost:${PAGE_PORT}/story.html#story=${deflateRawSync(json).toString('base64url')}`;
}
