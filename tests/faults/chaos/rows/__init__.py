"""The chaos scenarios, grouped by the component that fails. Each scenario is one row of the fault matrix report."""
