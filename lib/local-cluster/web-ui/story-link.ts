/** Builds the URLs at which `ringlet page` shows simulated runs. */
import { deflateRawSync } from 'node:zlib';
import { packageVersion } from '../../../workers/system/version.ts';
import { type FailurePage, storyAddress } from '../../sim/internal.ts';
import type { Plan } from '../../simulator.ts';
import { PAGE_PORT } from '../../testing/serve/ports.ts';

export function storyLink(plan: Plan): string {
  return `http://localhost:${PAGE_PORT}/${storyAddress(plan, packageVersion)}`;
}

/** A browser cannot run a user's module, so this link contains the story itself. */
export function failureLink(page: FailurePage): string {
  const json = JSON.stringify(page, (_, value) =>
    typeof value === 'number' ? Math.round(value) : value,
  );
  return `http://localhost:${PAGE_PORT}/story.html#story=${deflateRawSync(json).toString('base64url')}`;
}
