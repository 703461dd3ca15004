// The types of the console's modules. `scripts/check-console` generates `openapi.d.ts` from the server's OpenAPI document.

import type { components, paths } from "./openapi";

type Operation<M extends Method, P extends Route<M>> = paths[P][M & keyof paths[P]];
type OrNothing<T> = [NonNullable<T>] extends [never] ? unknown : NonNullable<T>;

declare global {
  type Schemas = components["schemas"];
  type Method = "get" | "put" | "post" | "delete";
  /** The paths that have a method. */
  type Route<M extends Method> = { [P in keyof paths]: paths[P] extends Record<M, object> ? P : never }[keyof paths];
  /** The path and query parameters of an endpoint, in one object. */
  type Params<M extends Method, P extends Route<M>> =
    Operation<M, P> extends { parameters: { path?: infer Path; query?: infer Query } }
      ? OrNothing<Path> & OrNothing<Query>
      : never;
  type RequestOf<M extends Method, P extends Route<M>> =
    Operation<M, P> extends { requestBody?: { content: { "application/json": infer T } } } ? T : undefined;
  type ResponseOf<M extends Method, P extends Route<M>> =
    Operation<M, P> extends { responses: { 200: { content: { "application/json": infer T } } } } ? T : never;
  type ItemOf<P extends Route<"get">> = ResponseOf<"get", P> extends { items: (infer T)[] } ? T : never;

  /** What `h` returns. */
  type Tree = { tag: string; attributes: Record<string, unknown>; children: (Tree | string)[] };
  /** Anything that can be rendered. */
  type View = Tree | string | number | boolean | null | undefined | View[];
  type Tone = "well" | "idle" | "fair" | "bad";
  /** The part of the address after `#/`. */
  type Place = { kind: string; name: string; query: Record<string, string | undefined> };

  /** See `main.js`. */
  type Page<Data> = {
    section: string;
    manual: string | ((at: Place) => string);
    title: (at: Place) => string;
    topic: (at: Place) => { area?: string | string[]; object?: string };
    everyMs?: number;
    load: (at: Place) => Promise<Data>;
    view: (data: Data, at: Place) => View;
    /** The dialogs that an alarm's link opens, by the action of its fix. */
    fixes?: Record<string, (data: Data, at: Place) => unknown>;
  };

  /** A column of a table: its cell, or its cell and the value to sort by. */
  type Column<T> = false | ((item: T) => View) | { show: (item: T) => View; by: (item: T) => unknown };

  /** The values of a form's fields, whose types depend on the fields. */
  type Values = Record<string, any>;
  type Review = { view: View; apply?: false | null | (() => unknown); confirm?: false | string };
  /** See `parts/dialog.js`. */
  type Form = {
    title: string;
    about?: string;
    fields?: Record<string, { label: string } & Record<string, unknown>>;
    verb?: string;
    step?: string;
    danger?: boolean;
    confirm?: string;
    done?: string | ((values: Values) => string);
    apply?: (values: Values) => unknown;
    review?: (values: Values) => Promise<Review>;
  };
}
