// The entry point of the dashboard page.

import { render } from "preact";
import "uplot/dist/uPlot.min.css";
import "./styles/tokens.css";
import "./styles/base.css";
import "./styles/shell.css";
import "./styles/components.css";
import "./styles/pages.css";
import "./styles/keys.css";
import "./styles/scheduler.css";
import "./styles/admin.css";
import "./styles/load.css";
import { App } from "./app.tsx";

render(<App />, document.getElementById("app") as HTMLElement);
