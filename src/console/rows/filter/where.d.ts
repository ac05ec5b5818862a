// Types for the CLI, which imports where.js.

export function splitConditions(text: string): string[];
export function splitFields(text: string): string[];
export function filterOf(conditions: readonly string[], refusal: (condition: string, why: string) => Error): string;
export function parses(text: string): boolean;
export function expressionOf(
  text: string,
  refusal: (condition: string, why: string) => Error,
  adjust?: (field: string, json: string) => string,
): string;
export function termsOf(text: string): string[];
export function translated(old: string): string;
export function withFixedTimes(text: string, fix: (relative: string) => string): string;
export const relativeTime: RegExp;
