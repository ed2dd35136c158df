"""The CPU, memory and topology managers. A kubelet that has none of their policies loads only `state_files`."""
