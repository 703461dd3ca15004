// Unit tests of core/dom.js. They run in Chromium, because focus and typed text need a real DOM.

/** Returns each test's error, or null. */
function runTests({ h, render }) {
  function equal(actual, expected) {
    if (actual !== expected) throw new Error(`expected ${expected}, got ${actual}`);
  }

  const tests = {
    "strings are text, and empty values are left out"(root) {
      render(root, h("p", { title: '"><b>' }, "<b>x</b>", null, false, "", [0, [undefined, "y"]]));
      equal(root.firstChild.textContent, "<b>x</b>0y");
      equal(root.firstChild.title, '"><b>');
      equal(root.querySelectorAll("*").length, 1);
    },

    "attributes are added, changed and removed"(root) {
      render(root, h("input.a", { class: "b", hidden: true, name: "x", max: 0 }));
      equal(root.innerHTML, '<input class="a b" hidden="" name="x" max="0">');
      render(root, h("input.a", { hidden: false, name: "y" }));
      equal(root.innerHTML, '<input class="a" name="y">');
    },

    "an element keeps its focus when its class or its siblings change"(root) {
      render(root, h("div.bar", h("input")));
      const input = root.querySelector("input");
      input.focus();
      render(root, h("p", "new"), h("div.bar", { class: "past" }, "text", h("input")));
      equal(document.activeElement, input);
    },

    "keyed elements move with their keys"(root) {
      const draw = (keys) =>
        render(
          root,
          [...keys].map((key) => h("i", { key }, key)),
        );
      draw("abc");
      const [a, , c] = root.children;
      draw("cda");
      equal(root.textContent, "cda");
      equal(root.firstChild, c);
      equal(root.lastChild, a);
    },

    "typed text stays until the value changes"(root) {
      render(root, h("input", { value: "old" }));
      root.firstChild.value = "typed";
      render(root, h("input", { value: "old" }));
      equal(root.firstChild.value, "typed");
      render(root, h("input", { value: "new" }));
      equal(root.firstChild.value, "new");
    },

    "a select gets its value after its options"(root) {
      render(root, h("select", { value: "b" }, h("option", { value: "a" }), h("option", { value: "b" })));
      equal(root.firstChild.value, "b");
    },

    "only the latest handler runs"(root) {
      let calls = "";
      for (const onclick of [() => (calls += "a"), () => (calls += "b"), undefined]) {
        render(root, h("button", { onclick }));
        root.firstChild.click();
      }
      equal(calls, "ab");
    },

    "a mounted element fills itself once, and ends with its ancestor"(root) {
      let events = "";
      function mount(element) {
        events += "mounted ";
        element.textContent = "own";
        return () => (events += "ended");
      }
      render(root, h("div", h("pre", { mount })));
      render(root, h("div", h("pre", { mount })));
      equal(root.textContent, "own");
      render(root);
      equal(events, "mounted ended");
    },

    "drawings are in the SVG namespace"(root) {
      render(root, h("svg", h("path", { d: "M0 0" })));
      equal(root.querySelector("path") instanceof SVGPathElement, true);
    },

    "any sequence of trees ends like a fresh rendering"(root) {
      let seed = 1;
      const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
      const children = (depth) =>
        Array.from({ length: below(5) }, () =>
          depth > 0 && below(3)
            ? h(["b", "i"][below(2)], { key: below(3), id: below(2) > 0 && "x" }, children(depth - 1))
            : below(9),
        );
      for (let round = 0; round < 300; round++) {
        const [tree, fresh] = [children(3), document.createElement("div")];
        render(root, tree);
        render(fresh, tree);
        equal(root.innerHTML, fresh.innerHTML);
      }
    },
  };

  function run(test) {
    const root = document.body.appendChild(document.createElement("div"));
    try {
      test(root);
      return null;
    } catch (error) {
      return error.message;
    } finally {
      root.remove();
    }
  }
  return Object.fromEntries(Object.entries(tests).map(([name, test]) => [name, run(test)]));
}
